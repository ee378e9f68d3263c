# The pages that need one member with default settings.
exits 1 etcdctl get a --dial-timeout 100ms --command-timeout 200ms
exits 1 etcdctl endpoint health --dial-timeout 100ms --command-timeout 200ms
etcd 2>etcd.log &
eventually etcdctl endpoint health

follow README.md "Try it" >printed
grep -x Hello printed
has /message ""

# The exit codes of docs/commands.md.
exits 2 etcdctl lease keep-alive --once 1234
exits 3 etcdctl txn <<<nonsense
exits 4 etcdctl get a -w table
exits 5 etcdctl snapshot save missing/backup.db
exits 128 etcdctl get

etcdctl put /old/a 1
follow docs/operations.md Quota
etcdctl get /old/a --rev $((revision - 1)) 2>&1 | grep "has been compacted"
etcdctl put /registry/pods/a 1
follow docs/operations.md "Usage by prefix" >printed
grep pods printed

follow docs/networking.md "TCP gateway"
follow docs/networking.md "gRPC proxy"
eventually etcdctl --endpoints 127.0.0.1:23791 put a proxied
eventually has /team/a proxied --endpoints 127.0.0.1:23790
