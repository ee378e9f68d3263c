# docs/security.md on the production cluster, and the tenant of docs/sharing.md. enabling-tls.sh runs the switch to TLS.
. "$CHECKOUT/xtask/manual/production.sh"
start_production_cluster

is_healthy() { follow docs/security.md "Security: TLS and authentication"; }
copy_to_hosts() { for n in 1 2 3; do cp "$@" m$n; done; }
as() { ETCDCTL_CERT=$1.crt ETCDCTL_KEY=$1.key "${@:2}"; }

as app has /app/greeting hello
as app etcdctl put /other no 2>&1 | grep "permission denied"
follow docs/sharing.md "Add a tenant"
etcdctl limit list | grep "batch  *watchers  *1000"

# Each member presents its renewed certificate without a restart.
follow docs/security.md "Replacing certificates" 1
for n in 1 2 3; do
    exits 1 cmp m$n/member.crt host$n/etc/etcd/member.crt
    on $n docs/security.md "Replacing certificates" 2
    openssl s_client -connect 192.0.2.$n:2379 -cert root.crt -key root.key </dev/null | openssl x509 | cmp - m$n/member.crt
done
all_have /app/greeting hello

follow docs/security.md "Revoking a certificate" 1
copy_to_hosts crl.pem
for n in 1 2 3; do
    on $n docs/security.md "Revoking a certificate" 2
    is_healthy
done
as app has /app/greeting hello
follow docs/security.md "Updating the list" 1
copy_to_hosts crl.pem
for n in 1 2 3; do on $n docs/security.md "Updating the list" 2; done
as app exits 1 etcdctl get /app/greeting --dial-timeout 1s --command-timeout 1s
all_have /app/greeting hello

# The login decides who the user is, whether the certificate is root's or has no name.
follow docs/security.md "Passwords and tokens" >printed
grep -x hello printed
password=$(<alice.password)
etcdctl --user "alice:$password" put /app/greeting no 2>&1 | grep "permission denied"
follow docs/security.md "Certificates and reverse proxies"
as nameless exits 1 etcdctl get /app/greeting
as nameless has /app/greeting hello --user "alice:$password"

follow docs/security.md JWTs 1
copy_to_hosts jwt.key jwt.pub
for n in 1 2 3; do
    on $n docs/security.md JWTs 2
    is_healthy
done
jwt=$(curl -fsS --cacert ca.crt --cert nameless.crt --key nameless.key https://192.0.2.1:2379/v3/auth/authenticate \
    -d "{\"name\": \"alice\", \"password\": \"$password\"}" | sed -E 's/.*"token":"([^"]+)".*/\1/')
[[ $jwt == *.*.* ]]
host=1 systemctl restart etcd
is_healthy
ETCDCTL_ENDPOINTS=https://192.0.2.1:2379 as nameless has /app/greeting hello --auth-jwt-token "$jwt"
