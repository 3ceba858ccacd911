#compdef kafka-delegation-tokens.sh kafka-delegation-tokens

autoload -U is-at-least

_kafka-delegation-tokens.sh() {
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
'*--bootstrap-server=[Brokers to connect to\: host\:port, separated by commas]:SERVERS:' \
'*--command-config=[Property file for the connection]:FILE:_files' \
'*--owner-principal=[Owner of the new token, or owner or renewer of those to list\: User\:NAME]:PRINCIPAL:' \
'*--renewer-principal=[User that may renew the new token\: User\:NAME]:PRINCIPAL:' \
'*--max-life-time-period=[Time after which the token cannot be renewed. -1 uses the broker'\''s delegation.token.max.lifetime.ms]:MS:' \
'*--hmac=[HMAC of the token]:HMAC:' \
'*--renew-time-period=[Time until the renewed token expires. -1 uses the broker'\''s delegation.token.expiry.time.ms]:MS:' \
'*--expiry-time-period=[Time until the token expires. -1 deletes it]:MS:' \
'*--create[Create a token]' \
'*--renew[Give a token a later expiry time]' \
'*--expire[Delete a token, or set its expiry time]' \
'*--describe[List the tokens that the user may see]' \
'*--help[Print usage information]' \
'--version[Print the version]' \
&& ret=0
}

(( $+functions[_kafka-delegation-tokens.sh_commands] )) ||
_kafka-delegation-tokens.sh_commands() {
    local commands; commands=()
    _describe -t commands 'kafka-delegation-tokens.sh commands' commands "$@"
}

if [ "$funcstack[1]" = "_kafka-delegation-tokens.sh" ]; then
    _kafka-delegation-tokens.sh "$@"
else
    compdef _kafka-delegation-tokens.sh kafka-delegation-tokens.sh kafka-delegation-tokens
fi
