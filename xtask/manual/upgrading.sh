# docs/upgrading.md: a rolling restart to other programs and back. This checks the page's commands, so one build plays both
# releases; `cargo xtask mixed --upgrade-from` tests a real earlier one.
OLD=${OLD:-$NEW}
follow docs/upgrading.md "Start the old release"
follow docs/upgrading.md "Roll forward"
follow docs/upgrading.md "Roll back"
for m in 1 2 3; do
    has written/before yes --endpoints 127.0.0.$m:2379
    has written/after yes --endpoints 127.0.0.$m:2379
done
