# bash completion for etcdctl
_etcdctl_words() {
    local IFS=$'\n' typed=() line=${COMP_LINE:0:COMP_POINT} blanks word at
    line=${line#*"${COMP_WORDS[0]}"}
    for ((at = 1; at <= COMP_CWORD; at++)); do
        blanks=${line%%[![:space:]]*}
        word=${line:${#blanks}:${#COMP_WORDS[at]}}
        line=${line:${#blanks}+${#word}}
        if [[ -z $blanks ]] && ((at > 1)); then
            typed[-1]+=$word
        else
            typed+=("$word")
        fi
    done
    COMPREPLY=($(etcdctl __complete "${typed[@]}" 2>/dev/null | sed '/^:/d' | cut -f1))
    if [[ ${typed[-1]} == --*=* ]]; then
        COMPREPLY=("${COMPREPLY[@]#*=}")
    fi
}
complete -o default -F _etcdctl_words etcdctl
