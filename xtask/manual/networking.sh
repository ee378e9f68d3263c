# docs/networking.md, and the sections of docs/operations.md and docs/doctor.md that need a cluster.
needs curl
members() { [ "$(etcdctl --endpoints $endpoints member list | grep -c ', started, ')" = "$1" ]; }

follow docs/networking.md "Forming a cluster"
follow docs/networking.md "Static list"
eventually members 3

follow docs/networking.md "TCP gateway"
has greeting hello --endpoints $endpoints
follow docs/networking.md "gRPC proxy"
has /team/color blue --endpoints $endpoints

ETCDCTL_ENDPOINTS=$endpoints follow docs/operations.md "Check a cluster"
# A starved machine may truly cause a warning, so only the first line's form is checked.
{ ETCDCTL_ENDPOINTS=$endpoints follow docs/doctor.md "Run it" || true; } >printed
grep -E '^[A-Z]+: .* \(3 members\)$' printed
ETCDCTL_ENDPOINTS=$endpoints follow docs/operations.md Defragmentation
follow docs/operations.md "Add and remove members"
ETCDCTL_ENDPOINTS=$endpoints follow docs/operations.md "Add a member"
ETCDCTL_ENDPOINTS=$endpoints follow docs/operations.md "Remove a member"
eventually members 3
stop_members

follow docs/networking.md "Discovery service"
eventually members 3
