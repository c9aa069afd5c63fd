# SPDX-License-Identifier: Apache-2.0
# Types lines into an interactive shell on a terminal, and prints what completion made of each.
# usage: zsh type-lines.zsh SHELL-COMMAND LINE...
# The shell must have the prompt "ready> ", and emacs keys. A line contains the tabs to type.
zmodload zsh/zpty
zpty shell "$1"
shift
for line in "$@"; do
    zpty -r shell ignored '*ready> *' || exit 1
    zpty -w shell "$line"$'\C-e >> typed; echo done-$((1 + 1))\C-aecho '
    zpty -r shell ignored '*done-2*' || exit 1
done
zpty -d shell
cat typed
rm typed
