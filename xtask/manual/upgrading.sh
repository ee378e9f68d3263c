# docs/upgrading.md: a rolling restart to other binaries and back. This checks the page's commands, so one build plays both
# releases; `cargo xtask mixed --upgrade-from` tests a real earlier one.
needs curl
OLD=${OLD:-$NEW}
follow docs/moving.md "A cluster to practise on"
follow docs/upgrading.md "Roll forward"
follow docs/upgrading.md "Roll back"
for m in 1 2 3; do
    ETCDCTL_ENDPOINTS=127.0.0.$m:2379
    has greeting hello
    has upgraded yes
done
