# Publishes the packages, the image and the chart for a tag such as v0.2.0.
#
# The repository variable REGISTRY names where the image and the chart go, such as registry.example/tracing.
# The secrets REGISTRY_USER and REGISTRY_PASSWORD log in there; without them, the token of the workflow does.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - name: Compare the tag with the version
        env:
          REGISTRY: ${{ vars.REGISTRY }}
        run: |
          : "${REGISTRY:?set the repository variable REGISTRY}"
          grep --fixed-strings --line-regexp "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
          grep --fixed-strings --line-regexp "version: ${GITHUB_REF_NAME#v}" helm/clew/Chart.yaml

  test:
    needs: check
    uses: ./.github/workflows/ci.yaml

  package:
    needs: check
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: make package
      - uses: actions/upload-artifact@v4
        with:
          name: dist-${{ matrix.runner }}
          path: dist/clew*

  publish:
    needs: [test, package]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          path: dist
          merge-multiple: true
      - name: Log in to the registry
        env:
          USER_NAME: ${{ secrets.REGISTRY_USER || github.actor }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD || github.token }}
        run: |
          docker login "${REGISTRY%%/*}" --username "$USER_NAME" --password-stdin <<<"$PASSWORD"
          helm registry login "${REGISTRY%%/*}" --username "$USER_NAME" --password-stdin <<<"$PASSWORD"
      - name: Push the image
        run: |
          version=${GITHUB_REF_NAME#v}
          image=$REGISTRY/clew:$version
          for arch in amd64 arm64; do
            docker load --input "dist/clew-$version-image-$arch.tar"
            docker tag "clew:$version" "$image-$arch"
            docker push "$image-$arch"
          done
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
      - name: Push the chart, with that image as its default
        run: |
          yq --inplace '.image.registry = strenv(REGISTRY)' helm/clew/values.yaml
          helm package helm/clew --destination dist
          helm push "dist/clew-${GITHUB_REF_NAME#v}.tgz" "oci://$REGISTRY/charts"
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          (cd dist && sha256sum clew* >SHA256SUMS)
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." dist/*
