# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Uses demo-web as a person does, knowing only what it prints: source this file after wait.sh and tap.sh.

DEMO_LOG=$RUN_DIR/demo-web.log

_demo_web_is_ready() { grep -q 'Press Ctrl-C' "$DEMO_LOG"; }
_demo_web_is_ready_or_gone() { _demo_web_is_ready || ! kill -0 "$DEMO_PID" 2> /dev/null; }

# demo_web_start SECONDS COMMAND...: sets DEMO_PID and URL. COMMAND must restore SIGINT, which the test runner ignores.
demo_web_start() {
    : > "$DEMO_LOG"
    set -m # a process group of its own, as from a terminal
    "${@:2}" > "$DEMO_LOG" 2>&1 < /dev/null &
    DEMO_PID=$!
    set +m
    wait_until "$1" "the demo to start" _demo_web_is_ready_or_gone || true
    tail -n 30 "$DEMO_LOG"
    _demo_web_is_ready || fail "the demo has not started"
    URL=$(sed -n 's/^Open \(.*\) and log in:/\1/p' "$DEMO_LOG")
}

_demo_web_get() {
    curl --silent --show-error --fail-with-body --insecure --noproxy '*' --max-time 60 \
        --cookie "$RUN_DIR/cookies" --cookie-jar "$RUN_DIR/cookies" "$URL$1" "${@:2}"
}

demo_web_works() {
    local password
    password=$(awk '$1 == "user" && $2 == "admin" { print $4 }' "$DEMO_LOG")
    _demo_web_get / | grep console.js
    _demo_web_get /console.js --output /dev/null
    _demo_web_get /api/v1/session --json "{\"user\": \"admin\", \"password\": \"$password\"}"
    expect_equal "the VMs" "$(_demo_web_get /api/v1/vms | jq -r '.[] | .name, .node // .status' | xargs)" \
        "db n3 template stopped web n2"
    wait_until 120 "web's address" demo_web_address web
}

# demo_web_address VM: as its guest agent tells it.
demo_web_address() { _demo_web_get "/api/v1/vms/$1/addresses" | grep -o '10\.78\.0\.[0-9]*'; }

# demo_web_task PATH JSON [CURL_OPTION...]
demo_web_task() {
    local token
    token=$(_demo_web_get /api/v1/session | jq -r .csrf_token)
    _demo_web_get "/api/v1$1?wait=60" --header "X-CSRF-Token: $token" --json "$2" "${@:3}" | jq -e 'select(.state == "succeeded") // halt_error | .title'
}

# Returns the command's exit status.
demo_web_interrupt() {
    kill -INT -- "-$DEMO_PID"
    wait "$DEMO_PID"
}
