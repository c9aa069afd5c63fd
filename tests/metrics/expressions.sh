# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# The PromQL that the product ships: source this file.
# shellcheck disable=SC2016 # Grafana's variables

RULES=$REPOSITORY/fs/system/prometheus/alerts.yml
DASHBOARD=$REPOSITORY/fs/system/prometheus/dashboard.json

# dashboard_expressions JOB: one a line, with the values that Grafana gives its variables.
dashboard_expressions() {
    jq -r '.panels[].targets[]?.expr,
        (.templating.list[] | select(.type == "query").query | capture("^label_values\\((?<of>.*), \\w+\\)$").of)' \
        "$DASHBOARD" | sed -e "s/\$job/$1/g" -e 's/\$volume\|\$instance/.*/g' -e 's/\$__rate_interval/1m/g'
}
