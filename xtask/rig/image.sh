#!/usr/bin/env bash
# image.sh TAG CONFIG PROGRAM...: prints an image of the programs and their libraries, in the format of `docker save`.
# CONFIG has fields of its configuration, in JSON. Such images stand in for those of registries.
set -euo pipefail
tag=$1 config=$2
shift 2
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

install -D -t "$dir/root/usr/local/bin" "$@"
for library in $(ldd /bin/true "$@" 2>/dev/null | grep -oP '\s\K/\S+' | sort -u); do
    install -D "$library" "$dir/root$library"
done
cd "$dir"
if [ -e root/usr/local/bin/busybox ]; then
    root/usr/local/bin/busybox --install "$dir/root/usr/local/bin"
fi
mkdir -m 1777 root/tmp
tar -C root -cf layer.tar .
cat >config.json <<END
{"architecture": "$(dpkg --print-architecture)", "os": "linux", "config": {"Env": ["PATH=/usr/local/bin"], $config},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum layer.tar | cut -c-64)"]}}
END
echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$tag\"], \"Layers\": [\"layer.tar\"]}]" >manifest.json
tar -c manifest.json config.json layer.tar
