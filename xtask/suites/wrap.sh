# Sourced by the scripts beside it, which set $programs and $out.

# wrap_programs [FLAG ...]: points $programs at wrappers that add the flags to etcd's, and set OXETCD_LIMITS and ETCD_BACKEND.
# etcd's harness removes those variables from the environment of the programs that it starts.
wrap_programs() {
    [ -n "${OXETCD_LIMITS:-}${ETCD_BACKEND:-}$*" ] || return 0
    local name flags wrapped
    wrapped=$(mktemp -d)
    wrappers+=("$wrapped")
    trap 'rm -rf "${wrappers[@]}"' EXIT
    mkdir -p "$out/paths"
    ln -s "$programs"/* "$wrapped"
    for name in etcd etcdctl etcdutl; do
        if [ $name = etcd ]; then flags=$*; else flags=; fi
        rm -f "$wrapped/$name"
        printf '#!%s\n%s OXETCD_LIMITS=%q OXETCD_PATHS=%q exec %q "$@" %s\n' \
            "$BASH" "${ETCD_BACKEND:+ETCD_BACKEND=${ETCD_BACKEND@Q}}" "${OXETCD_LIMITS:-}" "$out/paths" "$programs/$name" "$flags" >"$wrapped/$name"
        chmod +x "$wrapped/$name"
    done
    programs=$wrapped
}

# Prints the code paths that were taken under OXETCD_LIMITS. Fails if there are none, because the programs have ignored it then.
report_paths() {
    [ -n "${OXETCD_LIMITS:-}" ] || return 0
    local taken
    taken=$(ls "$out/paths" | xargs)
    echo "code paths taken: ${taken:-none; build the programs with --features failpoints}"
    [ -n "$taken" ]
}
