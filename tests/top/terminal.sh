# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# A shell in tmux, on a node of tests/lib/cluster.sh. The server ends with the node.

terminal() { tmux -u -S "$RUN_DIR/tmux" "$@"; }

# terminal_start NODE
terminal_start() {
    node_exec "$1" env LC_ALL=C.UTF-8 tmux -u -S "$RUN_DIR/tmux" -f /dev/null \
        start-server \; set -g status off \; set -g default-terminal screen \; \
        new-session -d -x 80 -y 24 "env PS1='prompt> ' HISTFILE= bash --norc" < /dev/null
    shows '^prompt>'
}

screen_text() { terminal capture-pane -p; }
press() { terminal send-keys "$@"; }
enter() { terminal send-keys -l "$1" \; send-keys Enter; }
resize() { terminal resize-window -x "$1" -y "$2"; }

# screen_has PATTERN: a Perl pattern, which may span lines.
screen_has() { screen_text | LC_ALL=C.UTF-8 grep -Pzq "(?m)$1"; }

# Both wait, and put the screen into the log.
shows() { _screen_becomes "the screen to show $1" screen_has "$1"; }
lacks() { _screen_becomes "the screen to lose $1" not screen_has "$1"; }
_screen_becomes() {
    local status=0
    wait_until 40 "$@" || status=$?
    screen_text | cat -s
    return "$status"
}

# What a full-screen program changes: the alternate screen, the cursor and the keypad.
terminal_modes() { terminal display-message -p '#{alternate_on} #{cursor_flag} #{keypad_flag}'; }
