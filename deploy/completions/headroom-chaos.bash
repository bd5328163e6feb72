# Completion of headroom-chaos(1) for bash: commands, their options, scenarios, and files where files belong.

# _headroom_chaos_options COMMAND: the options that it takes.
_headroom_chaos_options() {
    local common='--help --version'
    local shared='--limits --requests --format --ip-field --regions --nodes --lasts --report --json --strict'
    case $1 in
    list | report) echo "--json $common" ;;
    run) echo "--seconds --schedule --rps --data --print --netns --faketime $shared $common" ;;
    rehearse) echo "--faults --lasts --rps --report --json --strict $common" ;;
    links) echo "--netns $common" ;;
    sim)
        echo "--seed --seeds --hours --caps --schedule --faults --no-shrink --rps --keys --flush --workers --route" \
            --ids --clocks --start --unit-costs \
            "--workload --layout --loose --policy --quotas --operator $shared $common"
        ;;
    *) echo "$common" ;;
    esac
}

_headroom_chaos() {
    local word=${COMP_WORDS[COMP_CWORD]} previous=${COMP_WORDS[COMP_CWORD - 1]} command=${COMP_WORDS[1]}
    COMPREPLY=()
    if [ "$COMP_CWORD" -eq 1 ]; then
        mapfile -t COMPREPLY < <(compgen -W 'links list rehearse report run sim --help --version' -- "$word")
        return
    fi
    if [ "$command $previous" = 'rehearse --faults' ]; then
        local drills='none crash restart cut dead-link region-loss clocks'
        mapfile -t COMPREPLY < <(compgen -P "${word%"${word##*,}"}" -W "$drills" -- "${word##*,}")
        return
    fi
    case $previous in
    --limits | --requests | --schedule | --report)
        mapfile -t COMPREPLY < <(compgen -f -- "$word")
        return
        ;;
    --layout)
        mapfile -t COMPREPLY < <(compgen -W 'spread single-owner' -- "$word")
        return
        ;;
    --workload)
        mapfile -t COMPREPLY < <(compgen -W 'fitted mixed customers moving' -- "$word")
        return
        ;;
    --clocks)
        mapfile -t COMPREPLY < <(compgen -W 'right wrong' -- "$word")
        return
        ;;
    --faults)
        local faults='none crash stop pause slow step-wall drift disk-slow disk-fail disk-full cut cut-one-way loss
            delay twice overtake narrow clog swizzle dead-flow dead-flow-rpc congest disk-hang reboot power-loss
            lose-majority wipe-majority limits-missing limits-lower starve overload whole-regions transfers slow-links'
        mapfile -t COMPREPLY < <(compgen -P "${word%"${word##*,}"}" -W "$faults" -- "${word##*,}")
        return
        ;;
    --format)
        mapfile -t COMPREPLY < <(compgen -W 'jsonl combined' -- "$word")
        return
        ;;
    --data)
        mapfile -t COMPREPLY < <(compgen -d -- "$word")
        return
        ;;
    esac
    case $command:$word in
    *:-*) mapfile -t COMPREPLY < <(compgen -W "$(_headroom_chaos_options "$command")" -- "$word") ;;
    run:*)
        mapfile -t COMPREPLY < <(
            compgen -W 'partition one-way clock-skew clock-jump kill-owner standstill starvation rolling-restart lossy
                clock-drift disk-full slow-disk region-loss customers customers-strict customers-crash dead-link
                aborted-connections changed-addresses failing-dns staggered-reboot hanging-disk bad-links flood' -- "$word"
            compgen -f -- "$word"
        )
        ;;
    rehearse:*) mapfile -t COMPREPLY < <(compgen -d -- "$word") ;;
    links:* | report:*) mapfile -t COMPREPLY < <(compgen -f -- "$word") ;;
    esac
}

complete -o filenames -F _headroom_chaos headroom-chaos
