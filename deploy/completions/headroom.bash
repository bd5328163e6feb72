# Completion of headroom(1) for bash: commands, their options, and files where files belong.

# _headroom_options COMMAND: the options that it takes.
_headroom_options() {
    local common='--help --version' ask='--node --profile --timeout --token --tls --tls-ca --tls-cert --tls-key --json'
    case $1 in
    audit)
        echo "--since --until --denied --admitted --changes --warnings --follow --last --this-node --all-regions" \
            "--config --file --secret-file --limits $ask $common"
        ;;
    check) echo "--cost --max-wait --id $ask $common" ;;
    charge) echo "--cost --limits --id $ask $common" ;;
    refund) echo "--cost --limits --age --id $ask $common" ;;
    usage) echo "--limits --keys --attribute --previous --accept --csv $ask $common" ;;
    report) echo "--status --cost --limits --age --id $ask $common" ;;
    lists) echo "--ttl $ask $common" ;;
    override) echo "--ttl --note --id $ask $common" ;;
    peek) echo "--cost $ask $common" ;;
    incidents | release | renew | limits | signals) echo "$ask $common" ;;
    status) echo "--all $ask $common" ;;
    reload) echo "--config --all --region $ask $common" ;;
    explain) echo "--limits --cost --full-path --max-wait $ask $common" ;;
    reset) echo "--limits $ask $common" ;;
    gateway) echo "--region --app --out --listen --fail --capacity $common" ;;
    init) echo "--name --add --as --data --layout --listen --tls-name $common" ;;
    local) echo "--regions --nodes --limits --envoy-config --data --wan-delay --json $common" ;;
    members) echo "--all --partitions $ask $common" ;;
    region) echo "--lost --keep-shares $ask $common" ;;
    backup) echo "--stopped $ask $common" ;;
    restore) echo "--reclaim-shares $ask $common" ;;
    token) echo "--append --json $common" ;;
    top) echo "--once $ask $common" ;;
    bench)
        echo "--connections --pipeline --requests --seconds --rate --keys --skew --attribute --cost --detail" \
            "--file --format --ip-field --spread --route $ask $common"
        ;;
    config | test) echo "--json $common" ;;
    replay) echo "--limits --format --ip-field --overrides --summary --against --json --counters $common" ;;
    *) echo "$common" ;;
    esac
}

_headroom() {
    local word=${COMP_WORDS[COMP_CWORD]} previous=${COMP_WORDS[COMP_CWORD - 1]} command=${COMP_WORDS[1]}
    local commands='audit backup bench charge check config explain gateway incidents init limits lists local members'
    commands+=' override'
    commands+=' peek refund region release reload renew replay report reset restore signals status test token top usage'
    COMPREPLY=()
    if [ "$COMP_CWORD" -eq 1 ]; then
        mapfile -t COMPREPLY < <(compgen -W "$commands help version --help --version" -- "$word")
        return
    fi
    case $command:$previous in
    charge:--limits | refund:--limits | report:--limits | reset:--limits | usage:--limits) return ;; # names, not a file
    esac
    case $previous in
    --accept)
        mapfile -t COMPREPLY < <(compgen -W 'exact brief' -- "$word")
        return
        ;;
    --layout)
        mapfile -t COMPREPLY < <(compgen -W 'spread single-owner' -- "$word")
        return
        ;;
    --fail)
        mapfile -t COMPREPLY < <(compgen -W 'open closed' -- "$word")
        return
        ;;
    --format)
        mapfile -t COMPREPLY < <(compgen -W 'jsonl combined' -- "$word")
        return
        ;;
    --limits | --config | --file | --secret-file | --against | --overrides | --append | --tls-ca | --tls-cert | \
        --tls-key | --keys | put | diff | import)
        mapfile -t COMPREPLY < <(compgen -f -- "$word")
        return
        ;;
    --data | --envoy-config | --out | --profile)
        mapfile -t COMPREPLY < <(compgen -d -- "$word")
        return
        ;;
    --detail)
        mapfile -t COMPREPLY < <(compgen -W 'on off' -- "$word")
        return
        ;;
    esac
    case $command:$word in
    *:-*) mapfile -t COMPREPLY < <(compgen -W "$(_headroom_options "$command")" -- "$word") ;;
    help:*) [ "$COMP_CWORD" -ne 2 ] || mapfile -t COMPREPLY < <(compgen -W "$commands connection" -- "$word") ;;
    limits:*)
        [ "$COMP_CWORD" -ne 2 ] || mapfile -t COMPREPLY < <(compgen -W 'list get diff put delete revert' -- "$word")
        ;;
    lists:*)
        [ "$COMP_CWORD" -ne 2 ] || mapfile -t COMPREPLY < <(compgen -W 'add remove' -- "$word")
        ;;
    override:*)
        [ "$COMP_CWORD" -ne 2 ] || mapfile -t COMPREPLY < <(compgen -W 'set get delete list import' -- "$word")
        ;;
    signals:*)
        [ "$COMP_CWORD" -ne 2 ] || mapfile -t COMPREPLY < <(compgen -W set -- "$word")
        ;;
    token:*)
        [ "$COMP_CWORD" -ne 2 ] || COMPREPLY=(new)
        [ "$COMP_CWORD" -ne 3 ] || mapfile -t COMPREPLY < <(compgen -W 'check read admin' -- "$word")
        ;;
    local:*)
        [ "$COMP_CWORD" -ne 2 ] || mapfile -t COMPREPLY < <(compgen -W 'cut cut-one-way mute deaf heal' -- "$word")
        ;;
    region:*)
        [ "$COMP_CWORD" -ne 2 ] || mapfile -t COMPREPLY < <(compgen -W 'remove recover' -- "$word")
        ;;
    members:*)
        [ "$COMP_CWORD" -ne 2 ] || mapfile -t COMPREPLY < <(compgen -W forget -- "$word")
        ;;
    config:*)
        if [ "$COMP_CWORD" -eq 2 ]; then
            COMPREPLY=(check)
        else
            mapfile -t COMPREPLY < <(compgen -f -- "$word")
        fi
        ;;
    gateway:*)
        [ "$COMP_CWORD" -ne 2 ] || mapfile -t COMPREPLY < <(compgen -W 'nginx envoy traefik caddy haproxy' -- "$word")
        [ "$COMP_CWORD" -ne 3 ] || mapfile -t COMPREPLY < <(compgen -d -- "$word")
        ;;
    init:*) [ "$COMP_CWORD" -ne 2 ] || mapfile -t COMPREPLY < <(compgen -d -- "$word") ;;
    backup:* | restore:* | replay:* | test:*) mapfile -t COMPREPLY < <(compgen -f -- "$word") ;;
    esac
}

complete -o filenames -F _headroom headroom
