"""Uses the client that openapi-python-client generates."""
import os
import sys

from generated import AuthenticatedClient, Client
from generated.api.accounts import create_user, set_avatar, update_me
from generated.api.conversations import list_conversations, list_messages, send_message
from generated.api.videos import get_video, like_video, list_user_videos, upload_video
from generated.models import NewMessage, NewUser, NewVideo, ProfileUpdate
from generated.types import UNSET, File

url, clip, image = sys.argv[1:]
new_user = NewUser(name="python", password="correct horse")
account = create_user.sync(client=Client(url), body=new_user)
client = AuthenticatedClient(url, account.token)

titles = ["one", "two", '海边 "three"']
for title in titles:
    with open(clip, "rb") as file:
        video = upload_video.sync(client=client, body=NewVideo(title=title, file=File(file, "clip.mp4")))
    assert video.title == title, video

first = list_user_videos.sync(account.user.id, client=client, limit=2)
last = list_user_videos.sync(account.user.id, client=client, limit=2, cursor=first.next_cursor)
assert [video.title for video in first.items + last.items] == titles[::-1] and last.next_cursor is UNSET, last

like_video.sync(video.id, client=client)
assert get_video.sync(video.id, client=client).liked is True

update_me.sync(client=client, body=ProfileUpdate(display_name="Ada"))
me = update_me.sync(client=client, body=ProfileUpdate(bio="Hello"))
assert (me.display_name, me.bio, me.recovery_code_count) == ("Ada", "Hello", len(account.recovery_codes)), me

with open(image, "rb") as file:
    assert set_avatar.sync(client=client, body=File(file)).avatar_url != me.avatar_url

problem = create_user.sync(client=Client(url), body=new_user)
assert (problem.status, problem.name, problem.errors[0].field) == (409, "name_taken", "name"), problem

# The group is not listed, because the client does not ask for groups.
client = AuthenticatedClient(url, os.environ["CHAT_TOKEN"])
[conversation] = list_conversations.sync(client=client).items
assert conversation.last_message.text == "answer", conversation
send_message.sync(conversation.user.id, client=client, body=NewMessage(text="thanks"))
messages = list_messages.sync(conversation.user.id, client=client)
assert [message.text for message in messages.items] == ["thanks", "answer", "question"], messages
