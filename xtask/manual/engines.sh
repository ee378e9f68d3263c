# docs/engines.md: the members of the production cluster change their engine, and change it back, beside a client that writes.
. "$CHECKOUT/xtask/manual/rolling.sh"

uses() { curl -s --noproxy '*' "http://192.0.2.$1:2381/metrics" | grep "^oxetcd_engine_info{engine=\"$2\"}"; }
convert_to() {
    for n in 1 2 3; do
        on $n docs/engines.md "Changing the engine" 1
        on $n docs/engines.md "Changing the engine" 2
        follow docs/engines.md "Changing the engine" 3
        uses $n "$1"
    done
}

start_production_cluster
for n in 1 2 3; do uses $n bolt; done
start_writer "$NEW"
convert_to lmdb
eventually etcdctl put swapped yes

# The reader changes the recipe's first line.
eval "printed_$(declare -f commands)"
commands() { printed_commands "$@" | sed 's/^engine=lmdb/engine=bolt/'; }
convert_to bolt
all_have swapped yes
check_writes
