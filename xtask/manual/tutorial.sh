# docs/tutorial.md, on one member with default settings.
# Each `sh` block must print the `text` block that follows it, or nothing if none does. Standard error counts too.
etcd 2>etcd.log &
eventually etcdctl endpoint health

# The files of a block are named by its line in the page.
awk '
    /^```sh$/ { block = sprintf("line-%04d", NR); file = block ".sh"; printf "" >(block ".shown"); next }
    /^```text$/ { file = block ".shown"; next }
    /^```$/ && file { file = ""; next }
    /^```/ { print "line " NR ": a block must be sh or text"; exit 1 }
    file { print >file }' "$CHECKOUT/docs/tutorial.md"

# Keeps the trace out of the blocks' output.
exec {trace}>&2
BASH_XTRACEFD=$trace
for block in line-*.sh; do
    . "./$block" >>"${block%.sh}.printed" 2>&1
done
eventually has /elections/ "" --prefix

# Only lease ids vary. The comparison comes last, so that it sees what background jobs print late.
set +x
without_ids() { sed -E 's/\b[0-9a-f]{16}\b/LEASE/g' "$1"; }
for shown in line-*.shown; do
    printed=${shown%.shown}.printed
    diff -u --label "$shown" --label "$printed" <(without_ids "$shown") <(without_ids "$printed")
done
