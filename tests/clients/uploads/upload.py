"""Uploads a video as the documentation of requests, httpx or aiohttp tells: LIBRARY URL TOKEN TITLE FILE."""
import asyncio
import sys

library, url, token, title, path = sys.argv[1:]
fields = {"token": token, "title": title}


async def with_aiohttp():
    import aiohttp

    form = aiohttp.FormData(fields)
    form.add_field("data", open(path, "rb"), filename="clip.mp4", content_type="video/mp4")
    async with aiohttp.ClientSession() as session, session.post(url, data=form) as answer:
        return await answer.text()


if library == "aiohttp":
    print(asyncio.run(with_aiohttp()))
else:
    # Both have the same interface.
    with open(path, "rb") as file:
        print(__import__(library).post(url, data=fields, files={"data": file}).text)
