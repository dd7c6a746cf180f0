"""An mdBook preprocessor that makes links to files outside docs/ absolute.

Pages link to the rest of the repository with relative paths, which work in a checkout and on GitHub but not in the
built book. YIN_SOURCE_URL sets their base, such as https://github.com/OWNER/yin/blob/main. The default is the
file: URL of this checkout.
"""
import json
import os
import posixpath
import re
import sys
from pathlib import Path

BASE = (os.environ.get("YIN_SOURCE_URL") or Path(__file__).resolve().parents[1].as_uri()).rstrip("/")


def rewrite(chapter):
    def absolute(link):
        target = posixpath.normpath(posixpath.join("docs", posixpath.dirname(chapter["source_path"]), link[1]))
        return link[0] if target.startswith("docs/") else f"]({BASE}/{target})"

    chapter["content"] = re.sub(r"\]\((\.\./[^)]*)\)", absolute, chapter["content"])


def visit(node):
    """Called for every JSON object of the book. Only chapters have a source path."""
    if node.get("source_path"):
        rewrite(node)
    return node


# mdBook first runs `source-links.py supports RENDERER`, and takes exit status 0 as yes.
if len(sys.argv) == 1:
    _context, book = json.load(sys.stdin, object_hook=visit)
    json.dump(book, sys.stdout)
