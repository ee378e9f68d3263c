# docs/installing.md: each package goes into a root of its own, where it must store and return a key.
needs dpkg dpkg-shlibdeps useradd strip python3
touch probe
chown 999 probe || skip "installing packages needs root"
"$XTASK" dist --programs "$NEW" --notices notices --out out

# What a container runtime adds to a root.
runtime() {
    mkdir -p "$1"/{proc,dev,etc}
    mount -t proc proc "$1/proc"
    touch "$1/dev/null"
    mount --bind /dev/null "$1/dev/null"
    echo "127.0.0.1 localhost" >"$1/etc/hosts"
}
# A root with a shell, the named tools, and the system libraries that they and our server need.
system() {
    local root=$1 tools
    tools=$(type -P "${@:2}")
    runtime "$root"
    cp -L --parents /bin/sh /etc/ld.so.cache $tools $(ldd /bin/sh $tools "$NEW/etcd" | grep -oP '\s\K/\S+' | sort -u) "$root"
    echo root:x:0:0::/: >"$root/etc/passwd"
    echo root:x:0: >"$root/etc/group"
}
# Root, prefix, user, and the command that starts the server.
serves() {
    chroot --userspec="$3" "$1" "${@:4}" 2>"$1.log" &
    eventually chroot "$1" "$2/bin/etcdctl" put from "$1"
    [ "$(chroot "$1" "$2/bin/etcdctl" get from --print-value-only)" = "$1" ]
    kill $!
    wait
    chroot "$1" "$2/bin/etcdutl" defrag --data-dir /var/lib/etcd
    grep -x ".SS etcdctl member add" "$1$2/share/man/man1/etcdctl.1"
    grep "The OpenLDAP Public License" "$1$2/share/doc/oxetcd/THIRD-PARTY-NOTICES"
    ls "$1$2"/share/{bash-completion/completions/etcdctl,doc/oxetcd/docs/moving.md}
}
# Root, prefix, user: configures the service and runs the commands of its unit.
service() {
    local unit=$1$2/lib/systemd/system/etcd.service
    echo "data-dir: /var/lib/etcd" >>"$1/etc/etcd/etcd.conf.yml"
    chroot --userspec="$3" "$1" $(sed -n 's/^ExecStartPre=//p' "$unit")
    serves "$@" $(sed -n 's/^ExecStart=//p' "$unit")
}
PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH

system tarball tar gzip
mkdir -p tarball/usr/local
mv out/*.tar.gz tarball
commands docs/installing.md Tarball | chroot tarball /bin/sh -e
cp -r tarball/usr/local/etc/etcd tarball/etc
service tarball /usr/local 0:0

system debian getent useradd install
mkdir -p debian/var/lib/dpkg/{info,updates}
touch debian/var/lib/dpkg/status
# The root has the libraries, but not as packages. Slim systems tell dpkg to leave documents out.
dpkg() { command dpkg --root="$PWD/debian" --log=/dev/null --force-depends --path-include='*' "$@"; }
mv out/*.deb .
follow docs/installing.md "Debian package"
service debian /usr "$(grep ^etcd: debian/etc/passwd | cut -d: -f3,4)"
dpkg --purge oxetcd
[ ! -e debian/usr/bin/etcd ]
[ -d debian/var/lib/etcd/member ]

tar -xf out/*.image.tar
grep "sha256:$(sha256sum layer.tar | cut -d' ' -f1)" config.json
mkdir image
tar -xf layer.tar -C image
runtime image
ETCD_ADVERTISE_CLIENT_URLS=http://127.0.0.2:2379 serves image /usr/local $(python3 -c '
import json
config = json.load(open("config.json"))["config"]
print(config["User"], *config["Entrypoint"], *config["Cmd"])')
