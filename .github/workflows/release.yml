# For a tag such as v1.2.3: publishes binaries and Debian packages with checksums as a GitHub release, and a container image.
# When it is started by hand, it only builds them, and attaches the files to its run.
name: release
on:
  workflow_dispatch:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]
permissions:
  contents: read
jobs:
  build:
    strategy:
      matrix:
        include:
          - { runner: ubuntu-24.04, arch: amd64 }
          - { runner: ubuntu-24.04-arm, arch: arm64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    permissions:
      contents: read
      packages: write
    env:
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
      - name: Check that the tag matches the version
        if: github.event_name == 'push'
        run: |
          version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "the tag is $GITHUB_REF_NAME, but Cargo.toml has version $version" >&2
            exit 1
          fi
      # The image build runs the smoke test. Its binary is also the released one, and needs only Debian 12's glibc.
      - name: Build the image
        run: docker build --file deploy/Dockerfile --build-arg "YIN_COMMIT=$GITHUB_SHA" --tag yin .
      - name: Package the binary
        run: |
          container=$(docker create yin)
          docker cp "$container:/usr/local/bin/yin" "$RUNNER_TEMP"
          docker cp "$container:/usr/share/doc/yin/THIRD-PARTY-NOTICES" "$RUNNER_TEMP"
          deploy/archive.sh "$RUNNER_TEMP/yin" "$RUNNER_TEMP/THIRD-PARTY-NOTICES" "$ARCH"
          deploy/debian/build.sh "$RUNNER_TEMP/yin"
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: yin-${{ matrix.arch }}
          path: |
            yin-*.tar.gz
            yin_*.deb
          if-no-files-found: error
      - name: Push the image
        if: github.event_name == 'push'
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}-$ARCH
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker tag yin "$image"
          docker push "$image"
  publish:
    needs: build
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          pattern: yin-*
          merge-multiple: true
      # A pre-release, or a fix for an older version, must not become what `latest` installs.
      - name: Decide whether this is the latest release
        run: |
          published=$(gh release list --repo "$GITHUB_REPOSITORY" --exclude-drafts --exclude-pre-releases \
            --json tagName --jq '.[].tagName')
          highest=$(printf '%s\n' "$published" "$GITHUB_REF_NAME" | sort --version-sort | tail -n 1)
          is_latest=false
          if [[ $GITHUB_REF_NAME != *-* && $GITHUB_REF_NAME == "$highest" ]]; then is_latest=true; fi
          echo "IS_LATEST=$is_latest" >>"$GITHUB_ENV"
      - name: Publish the multi-platform image
        run: |
          repository=ghcr.io/${GITHUB_REPOSITORY,,}
          image=$repository:${GITHUB_REF_NAME#v}
          tags=(--tag "$image")
          if [ "$IS_LATEST" = true ]; then tags+=(--tag "$repository:latest"); fi
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker buildx imagetools create "${tags[@]}" "$image-amd64" "$image-arm64"
      - name: Publish the release
        run: |
          # GitHub would rename an asset with a pre-release's tilde.
          find . -maxdepth 1 -name 'yin_*~*.deb' | while read -r file; do mv "$file" "${file//\~/.}"; done
          sha256sum yin-*.tar.gz yin_*.deb >SHA256SUMS
          flags=("--latest=$IS_LATEST")
          if [[ $GITHUB_REF_NAME == *-* ]]; then flags+=(--prerelease); fi
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag "${flags[@]}" \
            --notes "See CHANGELOG.md for the changes and upgrade notes." yin-*.tar.gz yin_*.deb SHA256SUMS
