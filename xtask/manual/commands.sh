# commands PAGE HEADING [N]: prints the `sh` blocks under a heading of the manual, or only the Nth. Fails if there is none.
commands() {
    awk -v wanted="$2" -v only="${3:-0}" '
        /^```/ { fenced = !fenced; shell = ($0 == "```sh"); block += shell; next }
        !fenced && sub(/^#+ /, "") { heading = $0; block = 0 }
        shell && heading == wanted && (!only || block == only) { print; found = 1 }
        END { exit !found }' "$CHECKOUT/$1"
}
