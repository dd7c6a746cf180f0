# Functions for scripts that test an installation with only curl and ffmpeg. Source this file with bash.
# shellcheck shell=bash

curl=(curl --silent --show-error --fail-with-body --max-time 60)

# field NAME: prints the first string with that name in the JSON on standard input.
field() { grep -o "\"$1\":\"[^\"]*" | sed -n '1s/.*"//p'; }

# upload_phone_video URL TOKEN: uploads a clip as an iPhone records it: QuickTime, 10-bit HEVC with HLG, stored on its
# side. Prints the id of the video.
upload_phone_video() {
    local clips
    clips=$(mktemp -d)
    ffmpeg -v error -f lavfi -i testsrc2=s=1920x1080:r=30:d=2 -f lavfi -i sine=d=2 -pix_fmt yuv420p10le \
        -vf setparams=color_primaries=bt2020:color_trc=arib-std-b67:colorspace=bt2020nc \
        -c:v libx265 -preset ultrafast -x265-params log-level=error -tag:v hvc1 "$clips/flat.mov"
    # The first form needs ffmpeg 6.
    ffmpeg -v quiet -display_rotation 270 -i "$clips/flat.mov" -c copy "$clips/phone.mov" ||
        ffmpeg -v error -i "$clips/flat.mov" -metadata:s:v rotate=270 -c copy "$clips/phone.mov"
    "${curl[@]}" --header "Authorization: Bearer $2" -F title=Phone -F "file=@$clips/phone.mov" "$1/v1/videos" | field id
    rm -r "$clips"
}

# check_phone_video URL TOKEN ID: waits until that video is converted. Fails unless every browser could play it.
check_phone_video() {
    local video file played
    for _ in {1..300}; do
        video=$("${curl[@]}" --header "Authorization: Bearer $2" "$1/v1/videos/$3")
        [ "$(field status <<<"$video")" = processing ] || break
        sleep 1
    done
    file=$(mktemp)
    "${curl[@]}" --output "$file" "$1/$(field play_url <<<"$video" | cut -d / -f 4-)"
    played=$(ffprobe -v error -select_streams v -count_frames -of csv=p=0 \
        -show_entries stream=codec_name,width,height,pix_fmt,nb_read_frames "$file")
    rm "$file"
    echo "$1 plays the phone's video as $played"
    if [[ ! $played =~ ^h264,([0-9]+),([0-9]+),yuv420p,60,?$ ]] || ((BASH_REMATCH[1] >= BASH_REMATCH[2])); then
        echo "expected 60 upright frames of 8-bit H.264: $video" >&2
        return 1
    fi
}
