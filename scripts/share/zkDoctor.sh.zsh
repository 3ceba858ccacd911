#compdef zkDoctor.sh

autoload -U is-at-least

_zkDoctor.sh() {
    typeset -A opt_args
    typeset -a _arguments_options
    local ret=1

    if is-at-least 5.2; then
        _arguments_options=(-s -S -C)
    else
        _arguments_options=(-s -C)
    fi

    local context curcontext="$curcontext" state line
    _arguments "${_arguments_options[@]}" : \
'*--config=[zoo.cfg and server.properties of this machine'\''s servers, or their folders; without it those that the installation'\''s servers run with]:file:_files' \
'*--files=[Compares these files alone (zoo.cfg, server.properties, myid of several machines). Asks no server]:file:_files' \
'--ssh=[Looks at these machines, separated by commas\: each has the same installation, and takes ssh without a password]:hosts:_default' \
'--bootstrap-server=[Brokers to connect to, host\:port, separated by commas]:servers:_default' \
'--command-config=[Property file for the connection to the brokers]:file:_files' \
'--restart=[Checks only whether this broker can stop now without stopping a partition]:broker id:_default' \
'--bundle=[Also writes a .tar.gz with findings, configuration and the ends of this machine'\''s logs, without passwords]:file:_files' \
'--wait[With --restart\: waits until the broker can stop]' \
'--json[One JSON object instead of text]' \
'--facts[Prints what this machine has, as --ssh asks for it, and judges nothing]' \
'--version[Print the version]' \
'-h[Print help]' \
'--help[Print help]' \
&& ret=0
}

(( $+functions[_zkDoctor.sh_commands] )) ||
_zkDoctor.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zkDoctor.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zkDoctor.sh" ]; then
    _zkDoctor.sh "$@"
else
    compdef _zkDoctor.sh zkDoctor.sh
fi
