# docs/security.md: from no certificate to users with roles.
needs openssl
follow docs/cluster.md "Create a certificate authority"
follow docs/security.md "Create certificates"
follow docs/security.md "Revoking a certificate"
export ETCD_CLIENT_CRL_FILE=crl.pem ETCD_PEER_CRL_FILE=crl.pem
follow docs/security.md "Start with mutual TLS"
follow docs/networking.md "TLS through the gRPC proxy"
has through proxy
follow docs/cluster.md "Add users"
has /app/greeting hello
ETCDCTL_CERT=app.crt ETCDCTL_KEY=app.key etcdctl put /other no 2>&1 | grep "permission denied"
follow docs/sharing.md "Add a tenant"
etcdctl limit list | grep "batch  *watchers  *1000"

follow docs/security.md "Updating the list"
ETCDCTL_CERT=app.crt ETCDCTL_KEY=app.key exits 1 etcdctl get /app/greeting --dial-timeout 1s --command-timeout 1s
has /app/greeting hello

follow docs/security.md "Replacing certificates"
mv server.new server.crt
openssl s_client -connect 127.0.0.1:12379 -cert root.crt -key root.key </dev/null | openssl x509 | cmp - server.crt
has /app/greeting hello
