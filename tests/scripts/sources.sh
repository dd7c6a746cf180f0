#!/usr/bin/env bash
# Prints the files of a language that the linters check, relative to the current directory: all that git tracks or would
# add, except third-party libraries and those in .ci/unchecked.txt.
#
#   tests/scripts/sources.sh shell|python|web [--typed]
#
# `web` is JavaScript, TypeScript and CSS. With --typed, it prints only the files whose types are checked.
set -euo pipefail

case ${1:-} in
    shell) extensions='sh|bash' interpreters='(ba|da)?sh' ;;
    python) extensions='pyi?' interpreters='python3?' ;;
    web) extensions='[cm]?[jt]sx?|css' interpreters= ;;
    *)
        echo "usage: tests/scripts/sources.sh shell|python|web [--typed]" >&2
        exit 2
        ;;
esac

declare -A unchecked=()
while read -r file only; do
    [[ $file != \#* ]] || continue
    # Otherwise a new file could inherit the exemption of a deleted one.
    if [ ! -f "$file" ]; then
        echo "sources: $file does not exist; remove it from .ci/unchecked.txt" >&2
        exit 1
    fi
    if [[ $only != types || ${2:-} == --typed ]]; then unchecked[$file]=1; fi
done <.ci/unchecked.txt

# is_script FILE: it has no extension, and its first line names an interpreter of the language.
is_script() {
    [[ -n $interpreters && ${1##*/} != *.* ]] && head -n 1 "$1" | grep -aqE "^#!.*[/ ]$interpreters( |\$)"
}

git ls-files -z --cached --others --exclude-standard | while IFS= read -r -d '' file; do
    [[ -f $file && -z ${unchecked[$file]:-} && $file != api/web/vendor/* ]] || continue
    [[ ${2:-} != --typed || ! $file =~ (^|/)tests/|\.css$ ]] || continue
    if [[ $file =~ \.($extensions)$ ]] || is_script "$file"; then echo "$file"; fi
done
