#compdef zkCli.sh

autoload -U is-at-least

_zkCli.sh() {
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
'-server[Servers to connect to\: host\:port\[,...\]\[/chroot\] (default\: localhost\:2181)]:SERVERS:' \
'-timeout[Session timeout (default\: 30000)]:MS:' \
'-client-configuration[Property file for TLS and logins]:FILE:_files' \
'-r[Also connect to a server in read-only mode]' \
'-waitforconnection[Wait for a session before the first command]' \
'-noprompt[Print no prompts between the answers to piped commands]' \
'--version[Print the version]' \
'*::COMMAND -- Command to run, with its arguments. Without one, commands are read from a prompt, where help lists them:_default' \
&& ret=0
}

(( $+functions[_zkCli.sh_commands] )) ||
_zkCli.sh_commands() {
    local commands; commands=()
    _describe -t commands 'zkCli.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_zkCli.sh" ]; then
    _zkCli.sh "$@"
else
    compdef _zkCli.sh zkCli.sh
fi
