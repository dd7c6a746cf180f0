#!/usr/bin/env python3
"""Reads a share link, the feeds and the oEmbed description with yt-dlp, feedparser and micawber.

    tests/clients/reach.py --yin PATH

The libraries are installed in a temporary directory."""
import argparse
import datetime
import subprocess
import sys
import tempfile
import urllib.request

from cluster import ROOT, Cluster, publish, register, v1

LIBRARIES = ["yt-dlp==2026.12.12", "feedparser==6.0.14", "micawber==0.8.0"]
TITLE = 'Fish & "chips" 你好 #food'


def check(url, video):
    import feedparser
    import micawber
    import yt_dlp

    created = datetime.datetime.fromisoformat(video["created_at"].replace("Z", "+00:00"))
    options = {"quiet": True, "no_warnings": True, "proxy": ""}
    found = yt_dlp.YoutubeDL(options).extract_info(video["share_url"], download=False)
    found = [found.get(name) for name in ["title", "uploader", "timestamp", "duration", "url"]]
    assert found == [TITLE, "Ann Lee", int(created.timestamp()), -(-video["duration_ms"] // 1000), video["play_url"]], found
    print("reach: yt-dlp reports", found[:4])

    for path in ["@ann", "tags/food"]:
        feed = feedparser.parse(f"{url}/{path}/feed.xml")
        assert (feed.version, feed.bozo) == ("rss20", False), feed
        [entry] = feed.entries
        assert (entry.title, entry.author, entry.link) == (TITLE, "Ann Lee", video["share_url"]), entry
        assert entry.published_parsed[:6] == created.timetuple()[:6], entry
        assert entry.enclosures[0].href == entry.media_content[0]["url"] == video["play_url"], entry
        with urllib.request.urlopen(entry.enclosures[0].href) as response:
            assert len(response.read()) == int(entry.enclosures[0].length)
    print("reach: feedparser reads the feeds of a user and of a hashtag")

    providers = micawber.ProviderRegistry()
    providers.register(r"http://\S+/v/\d+", micawber.Provider(f"{url}/oembed"))
    found = providers.request(video["share_url"], maxwidth=200)
    assert (found["type"], found["title"], found["author_name"]) == ("video", TITLE, "Ann Lee"), found
    assert 199 <= found["width"] <= 200, "the frame fills maxwidth, rounded down"
    assert f'<iframe src="{url}/embed/{video["id"]}"' in micawber.parse_text(video["share_url"], providers)
    print("reach: micawber turns the share link into a player")


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--yin", default="yin", help="the binary")
    with tempfile.TemporaryDirectory() as work, Cluster(arguments.parse_args().yin, work, 1) as cluster:
        subprocess.run([sys.executable, "-m", "venv", f"{work}/venv"], check=True)
        subprocess.run([f"{work}/venv/bin/pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile",
                        "--target", f"{work}/python", *LIBRARIES], check=True, timeout=900)
        sys.path.insert(0, f"{work}/python")
        [url] = cluster.urls
        login = register(url, "ann")
        v1(url, login, "PATCH", "/me", {"display_name": "Ann Lee"})
        check(url, publish(url, login, TITLE, (ROOT / "tests/app/clips/sea.mp4").read_bytes()))


if __name__ == "__main__":
    main()
