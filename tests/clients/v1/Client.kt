// Uses the client that openapi-generator generates, with its defaults: OkHttp and Moshi.
import java.io.File
import org.openapitools.client.apis.AccountsApi
import org.openapitools.client.apis.ConversationsApi
import org.openapitools.client.apis.VideosApi
import org.openapitools.client.infrastructure.*
import org.openapitools.client.models.*

fun main(arguments: Array<String>) {
    val (url, clip, image) = arguments
    val (accounts, videos) = AccountsApi(url) to VideosApi(url)
    val newUser = NewUser(name = "kotlin", password = "correct horse")
    val account = accounts.createUser(newUser)
    ApiClient.accessToken = account.token

    val titles = listOf("one", "two", "海边 \"three\"")
    for (title in titles) {
        val video = videos.uploadVideo(file = File(clip), title = title)
        check(video.title == title) { video }
    }

    val first = videos.listUserVideos(account.user.id, limit = 2)
    val last = videos.listUserVideos(account.user.id, limit = 2, cursor = first.nextCursor)
    check((first.items + last.items).map { it.title } == titles.reversed() && last.nextCursor == null) { last }

    videos.likeVideo(last.items[0].id)
    check(videos.getVideo(last.items[0].id).liked == true)

    accounts.updateMe(ProfileUpdate(displayName = "Ada"))
    val me = accounts.updateMe(ProfileUpdate(bio = "Hello"))
    check(me.displayName == "Ada" && me.bio == "Hello" && me.recoveryCodeCount.toInt() == account.recoveryCodes.size) { me }

    check(accounts.setAvatar(File(image)).avatarUrl != me.avatarUrl)

    // The client returns the body of an error as text.
    val error = accounts.createUserWithHttpInfo(newUser) as ClientError<*>
    val problem = Serializer.moshi.adapter(Problem::class.java).fromJson(error.body as String)!!
    check(problem.status == 409L && problem.name == "name_taken" && problem.errors!![0].field == "name") { problem }

    // The group is not listed, because the client does not ask for groups.
    ApiClient.accessToken = System.getenv("CHAT_TOKEN")
    val conversations = ConversationsApi(url)
    val conversation = conversations.listConversations().items.single()
    check(conversation.lastMessage?.text == "answer") { conversation }
    val peer = checkNotNull(conversation.user).id
    conversations.sendMessage(peer, NewMessage(text = "thanks"))
    val messages = conversations.listMessages(peer)
    check(messages.items.map { it.text } == listOf("thanks", "answer", "question")) { messages }
}
