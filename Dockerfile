# Builds edgenode with docker or podman, without a Swift installation. See docs/install.md.
#
#   docker build --target dist --output dist .     the packages and the image's archive, in dist/
#   docker build -t edgenode .                     the node's image

# An image of Debian 12 with Swift.
ARG BASE=docker.io/library/swift:6.3.1-bookworm

FROM ${BASE} AS source
WORKDIR /src
# The node's image takes its libraries from here, so they need their security updates.
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get upgrade -y
# Only a change to these scripts installs the packages again.
COPY scripts/common.sh scripts/setup.sh scripts/
RUN if grep -q "$(printf '\r')" scripts/setup.sh; then \
        echo "error: the sources have CRLF line ends; clone them again with git clone -c core.autocrlf=false" >&2; exit 1; \
    fi
RUN scripts/setup.sh packaging
COPY . .
# Git for Windows checks out symbolic links as text files.
RUN if [ "$(git config core.symlinks)" = false ]; then \
        git config core.symlinks true && git diff --name-only --diff-filter=T -z | git checkout-index --force -z --stdin; \
    fi

FROM source AS packages
ARG TARGETARCH
# The options of `make image`, such as --git or --ci.
ARG IMAGE_OPTIONS=
RUN --mount=type=cache,id=edgenode-build-${TARGETARCH},target=/src/.build,sharing=locked \
    --mount=type=cache,id=edgenode-cache-${TARGETARCH},target=/src/.cache,sharing=locked \
    make packages && make image options="$IMAGE_OPTIONS"

FROM scratch AS dist
COPY --from=packages /src/dist/ /

FROM source AS files
ARG TARGETARCH
ARG IMAGE_OPTIONS=
RUN case " $IMAGE_OPTIONS " in *" --ci "*) \
        echo "error: the CI image is built only as an archive; add --target dist --output dist" >&2; exit 1 ;; \
    esac
RUN --mount=type=cache,id=edgenode-build-${TARGETARCH},target=/src/.build,sharing=locked \
    --mount=type=cache,id=edgenode-cache-${TARGETARCH},target=/src/.cache,sharing=locked \
    make image options="$IMAGE_OPTIONS --unpacked --output /image"

# These settings are those of packaging/build-image.py, and a test compares them.
FROM scratch
COPY --from=files /image/ /
USER 65532:65532
ENV PATH=/usr/bin HOME=/var/lib/edgenode STATE_DIRECTORY=/var/lib/edgenode
WORKDIR /
EXPOSE 4890/tcp 4891/tcp 4891/udp
VOLUME /var/lib/edgenode
HEALTHCHECK --interval=30s --timeout=10s --start-period=300s --retries=3 CMD ["edgenode", "status", "--quiet"]
ENTRYPOINT ["edgenode"]
CMD ["run"]
