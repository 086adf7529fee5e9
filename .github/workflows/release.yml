name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  REGISTRY: ${{ vars.REGISTRY }}

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
      - name: Check that the tag names the version in Cargo.toml
        run: grep -xF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Check that the repository variable REGISTRY is set
        run: test -n "$REGISTRY"

  first-tier:
    needs: version
    uses: ./.github/workflows/change.yml

  full-tier:
    needs: version
    uses: ./.github/workflows/nightly.yml

  packages:
    needs: [first-tier, full-tier]
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - run: .ci/install --release
      - run: packaging/release
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: target/packages/release
          if-no-files-found: error

  # Only this job may write, and it builds nothing. The runner's image has gh, Helm and skopeo.
  publish:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: release

      # A registry accepts only lower-case names.
      - name: Choose the names
        run: |
          {
            echo "VERSION=${GITHUB_REF_NAME#v}"
            echo "IMAGE=$REGISTRY/${GITHUB_REPOSITORY,,}"
            echo "CHARTS=oci://$REGISTRY/${GITHUB_REPOSITORY_OWNER,,}/charts"
          } >>"$GITHUB_ENV"

      - name: Package the chart, with the published image as its default
        run: |
          sed -i "s|^  repository: nacre$|  repository: $IMAGE|" packaging/chart/values.yaml
          helm template nacre packaging/chart | grep -F "$IMAGE:$VERSION"
          helm package packaging/chart --destination release

      - name: Complete and verify the checksums
        working-directory: release
        run: |
          sha256sum "nacre-$VERSION.tgz" >>SHA256SUMS
          sha256sum --check --strict SHA256SUMS

      - name: Push the images and the chart
        env:
          TOKEN: ${{ github.token }}
          REGISTRY_AUTH_FILE: ${{ runner.temp }}/registry.json
        run: |
          skopeo login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          for variant in "" -compat; do
            skopeo copy --all "oci-archive:release/nacre-$VERSION-multiarch$variant.oci.tar" \
              "docker://$IMAGE:$VERSION$variant"
          done

          helm registry login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm push "release/nacre-$VERSION.tgz" "$CHARTS"

      # This comes last, so that a new release names only what has been pushed.
      - name: Attach the packages and their checksums to the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          if gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1; then
            gh release upload "$GITHUB_REF_NAME" release/* --clobber
            exit
          fi

          gh release create "$GITHUB_REF_NAME" release/* --verify-tag --title "nacre $VERSION" --notes-file - <<NOTES
          Read the [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md) before you upgrade.

          * Images: \`$IMAGE:$VERSION\` and \`$IMAGE:$VERSION-compat\`
          * Helm chart: \`$CHARTS/nacre\`, version $VERSION
          * To verify a download: \`sha256sum --check --ignore-missing SHA256SUMS\`
          NOTES
