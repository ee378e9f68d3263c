# The pages that need only one member.
needs curl jq openssl
exits 1 etcdctl get a --dial-timeout 100ms --command-timeout 200ms
exits 1 etcdctl endpoint health --dial-timeout 100ms --command-timeout 200ms
# The metrics port has the address that it has in docs/cluster.md.
ip address add 192.0.2.1/32 dev lo
etcd --listen-metrics-urls http://192.0.2.1:2381 2>etcd.log &
server=$!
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

etcdctl put /registry/pods/a 1
follow docs/monitoring.md "Usage by prefix" >printed
grep pods printed
follow docs/monitoring.md "Health checks" >printed
grep -F '[+]linearizable_read ok' printed
follow docs/troubleshooting.md Doctor >printed
grep '^OK' printed

etcdctl put /app/a 1
follow docs/applications.md "How do I list all keys, count them, or delete all keys?" >printed
grep -x /registry/pods/a printed
grep -x '"Count" : 1' printed
for expected in 1 2; do
    follow docs/applications.md "How do I do a compare-and-swap (CAS) or an atomic increment?"
    has /counter $expected
done
follow docs/applications.md "How do I try a lock, or lock with a timeout, from a shell?" >printed
grep -x working printed
exits 75 etcdctl lock /locks/report -- etcdctl lock --wait 0 /locks/report -- true
follow docs/applications.md "The HTTP API" >printed
grep '"value":"YmFy"' printed
has foo ""

etcdctl user add alice:first
# Without a terminal, each prompt reads one line.
follow docs/security.md "Enable authentication" <<<$'secret\nsecret\nsecret' >printed
grep -F 'Authentication Status: true' printed
exits 1 etcdctl get greeting
follow docs/applications.md "Log in" >printed
grep '"revision"' printed
etcdctl --user alice:first user passwd alice --interactive=false <<<second 2>&1 | grep "permission denied"

# Stops the member, and starts it with these arguments.
restart() {
    kill $server
    wait $server || true
    cat etcd.log >>earlier.log
    : >etcd.log
    etcd "$@" 2>>etcd.log &
    server=$!
    eventually grep -q 'ready to serve client requests' etcd.log
}
follow docs/troubleshooting.md "The root password is lost" 1
{
    echo "data-dir: $PWD/default.etcd"
    echo "advertise-client-urls: http://localhost:2379"
    grep -A1 '^listen-client-urls:' "$CHECKOUT/docs/troubleshooting.md"
} >rescue.yml
restart --config-file rescue.yml
# The command prompts for the password, and this script has no terminal.
$(commands docs/troubleshooting.md "The root password is lost" 2) --interactive=false <<<found
restart
has /counter 2 --user root:found

# The production cluster's root locks everybody out of a member without client certificates.
etcdctl --user root:found auth disable
etcdctl user delete root
etcdctl user add root --no-password
etcdctl user grant-role root root
etcdctl auth enable
restart --config-file rescue.yml
exits 1 $(commands docs/troubleshooting.md "The root password is lost" 2) --interactive=false <<<found
follow docs/troubleshooting.md "Root has no password" <<<$'second\nsecond'
restart
etcdctl --user admin:second auth disable
etcdctl user delete root
follow docs/security.md "Enable authentication" <<<$'third\nthird\nthird'
has /counter 2 --user root:third

cp rescue.crt root.crt
cp rescue.key root.key
$(commands docs/keys.md "With client certificates") -passout pass:secret
test -s root.p12
