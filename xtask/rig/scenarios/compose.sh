# Three official members under Compose move over and back. Then our image and our Compose file run on their own.
stages=(set_up rehearse move_over recreate move_back run_image run_our_file)

etcdctl() { on 1 /share/official/etcdctl --endpoints "127.0.0.1:$1" "${@:2}"; }
write() { etcdctl "230$1" put "$2" value; }
stored() { etcdctl "230$1" get "" --prefix --keys-only; }
docker() { on 1 docker "$@"; }

set_up() {
    new_node 1
    on 1 sh -c 'mkdir -p .docker/cli-plugins && ln -s /tools/docker-compose .docker/cli-plugins'
    on 1 systemctl start docker
    official_image localhost/etcd:official | docker load
    image localhost/etcd:without-workdir '"Cmd": ["/usr/local/bin/etcd"]' share/official/* | docker load
    put 1 compose.yaml <"$scripts/files/official-compose.yaml"
    docker compose up -d
    eventually has_cluster_version 1 127.0.0.1:2301
}

rehearse() {
    for m in 1 2 3; do follow 1 moving.md "Docker Compose" 1 SERVICE=m$m; done
}

move_over() {
    echo services: >override.yaml
    for m in 1 2 3; do
        echo "  m$m:" >>override.yaml
        follow 1 moving.md "Docker Compose" 2 SERVICE=m$m | sed 's/^/    /' >>override.yaml
        put 1 compose.override.yaml <override.yaml
        follow 1 moving.md "Docker Compose" 3 SERVICE=m$m
        runs oxetcd 1 127.0.0.1:230$m
    done
}

# Loses whatever is outside the named volumes.
recreate() {
    docker compose down
    docker compose up -d
}

move_back() {
    on 1 rm compose.override.yaml
    for m in 1 2 3; do
        follow 1 moving.md "Docker Compose" 3 SERVICE=m$m
        runs official 1 127.0.0.1:230$m
    done
}

has_watched() { etcdctl 2379 put watched value && docker logs watcher | grep -x watched; }

run_image() {
    local member
    follow 1 installing.md "Container image" 1 &
    eventually etcdctl 2379 endpoint health
    member=$(docker ps --quiet --filter volume=etcd)

    docker run --pull never -d --name watcher --network "container:$member" oxetcd etcdctl watch watched
    eventually has_watched
    docker stop watcher "$member"
    [ "$(docker wait watcher)" = 143 ]
    wait $!

    docker run --pull never oxetcd /usr/local/bin/etcdutl version
    fails docker run --pull never -e ETCD_CLIENT_CERT_AUTH=true oxetcd 2>&1 | grep 'plain HTTP'
}

run_our_file() {
    local compose=(docker compose -f ours/compose.yaml)
    put 1 ours/compose.yaml <"$CHECKOUT/packaging/compose.yaml"
    "${compose[@]}" up -d --wait
    etcdctl 12379 put installed value
    "${compose[@]}" rm --stop --force m2
    docker volume rm ours_m2
    "${compose[@]}" up -d
    eventually etcdctl 22379 get installed | grep -x value
}
