#!/bin/sh
# Plays an ffmpeg that a hostile video has taken over. It tries, harmlessly, what must be impossible, and
# prints what succeeds. It starts no new process, because that is forbidden too and ends a shell.
for argument in "$@"; do
    case $argument in
    file:*/rendition.mka) echo written >"${argument#file:}" ;;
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
# The first run of a transcode must describe a video with sound, so that the second one gets a file to write.
case $* in *showinfo*)
    printf 'Stream #0:0: Video: hevc\nStream #0:1: Audio: aac\n pts:0 fmt:yuv420p sar:1/1 s:8x8 i:P\n'
    exit 0
    ;;
esac
exec rm "$folder/other"
