# docs/keys.md with our tools, on our server and on the official one.
needs jq
for server in "$NEW" "$OLD"; do
    "$server/etcd" --data-dir "data$RANDOM" 2>>etcd.log &
    eventually etcdctl endpoint health
    follow docs/keys.md "List folders"
    [ "$(etcdctl ls /app)" = $'/app/db/\t2 keys\n/app/name' ]
    follow docs/keys.md "Get the history of a key" | grep -x $'5\t.*\t/app/db/host\tmodified'
    follow docs/keys.md "Roll back"
    has /app/db/host db1
    printf 'k8s\0\n\t\n\2v1\22\3Pod\22\7\n\5\n\3web' | etcdctl put /registry/pods/default/web
    follow docs/keys.md "Kubernetes objects" | grep -x '  name: web'
    follow docs/keys.md "Export and import"
    has /staging/app/db/port 5432
    follow docs/keys.md "Files changed with jq"
    has /copy/db/port 5432
    etcdctl snapshot save backup.db
    etcdctl del --prefix /app/db/
    follow docs/keys.md "Undo a deletion"
    has /app/db/host db1
    follow docs/keys.md "Deploy a directory"
    has /config/db/host db1
    kill $!
    wait $! || true
done
