# docs/security.md: from no certificate to users with roles.
needs openssl
follow docs/security.md "Create certificates"
follow docs/security.md "Start with mutual TLS"
follow docs/security.md "Add users"
has /app/greeting hello
ETCDCTL_CERT=alice.crt ETCDCTL_KEY=alice.key etcdctl put /other no 2>&1 | grep "permission denied"
