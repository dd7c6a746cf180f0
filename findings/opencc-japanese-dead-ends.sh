#!/usr/bin/env bash
# OpenCC 1.4.2: jp2t turns common Japanese words into forms that its own t2s does not know.
#
# The two conversions together are the obvious way to make Japanese and Chinese spellings equal, and usually work:
#   図書館 -> 圖書館 -> 图书馆
# But for some characters jp2t chooses an old printed form, and t2s leaves that unchanged:
#   選挙 -> 選擧 -> 选擧    (Chinese: 选举)
#   故郷 -> 故鄕 -> 故鄕    (Chinese: 故乡)
# This also changes words that both languages already spell alike, to characters that look almost the same:
#   研究 -> 硏究 -> 硏究    (U+7814 becomes U+784F, which NFKC does not undo)
#   太郎 -> 太郞 -> 太郞    (U+90CE becomes U+90DE)
# Why it matters: a search that folds text this way misses these words across the two languages.
# storage/index/variants.py therefore prefers a candidate that has a simplified form.
#
# Seen on 2026-12-27. Needs Python 3 with venv. Fails if the behaviour changes.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
python3 -m venv "$work"
"$work/bin/pip" install --quiet opencc==1.4.2

seen=$("$work/bin/python" - <<'PYTHON'
import unicodedata
from opencc import OpenCC

for japanese, chinese in [("図書館", "图书馆"), ("選挙", "选举"), ("故郷", "故乡"), ("研究", "研究"), ("太郎", "太郎")]:
    folded = unicodedata.normalize("NFKC", OpenCC("t2s").convert(OpenCC("jp2t").convert(japanese)))
    print(japanese, folded, "equal" if folded == chinese else "differs")
PYTHON
)
echo "$seen"
[ "$seen" = "図書館 图书馆 equal
選挙 选擧 differs
故郷 故鄕 differs
研究 硏究 differs
太郎 太郞 differs" ]
