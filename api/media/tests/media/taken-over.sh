#!/bin/sh
# Plays an ffmpeg that a hostile video has taken over. It tries, harmlessly, what must be impossible, and
# prints what succeeds. It starts no new process, because that is forbidden too and ends a shell.
for argument in "$@"; do
    case $argument in
    file:*/rendition) echo written >"${argument#file:}" ;;
    file:*) upload=${argument#file:} ;;
    esac
done
folder=${upload%/*}
true <"$upload" && echo "read the upload"
true <"$folder/other" && echo "read another file"
true >"$folder/other" && echo "emptied a file"
true >"$upload" && echo "emptied the upload"
true >"$folder/new" && echo "made a file"
kill -0 "$PPID" && echo "signalled the server"
echo ended
# The first pass of a transcode must succeed, so that the second one runs.
case $* in *ebur128*) exit 0 ;; esac
exec rm "$folder/other"
