# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2153 # names in capitals are set by the other files
# The samples of `make bench-peers` and the tables made of them. $SAMPLES has a line "PACE ROW TARGET RUN VALUE" for each
# sample, and one with the row "runs" and a table's name as its target for each run that has begun.

# value_of FORMULA: reduces the lines "OPERATIONS SECONDS CPU_SECONDS" of a job's hosts to one number.
#   rate     operations a second of hosts that worked at the same time
#   each-ms  milliseconds an operation of hosts that took turns
#   cpu-us   microseconds of CPU an operation
#   s, ms    the time of the slowest host
# Fails if a line is anything else, or if nothing was done.
value_of() {
    awk -v formula="$1" '
        !/^[0-9]+ [0-9.e-]+ -?[0-9.]+$/ { print "not a result: " $0 > "/dev/stderr"; is_bad = 1 }
        { operations += $1; sum += $2; cpu += $3; if ($2 > slowest) slowest = $2 }
        END {
            if (is_bad || operations == 0 || slowest == 0) exit 1
            value["rate"] = operations / slowest
            value["each-ms"] = sum * 1000 / operations
            value["cpu-us"] = cpu * 1000000 / operations
            value["s"] = slowest
            value["ms"] = slowest * 1000
            if (!(formula in value)) exit 1
            print value[formula]
        }'
}

# sample_add ROW VALUE: for $PACE, $TARGET and $RUN.
sample_add() { echo "$PACE $1 $TARGET $RUN $2" >> "$SAMPLES"; }

# record ROW FORMULA RESULTS
record() {
    local value
    value=$(value_of "$2" <<< "$3") || return
    sample_add "$1" "$value"
}

# run_begin TABLE
run_begin() { TARGET=$1 sample_add runs 0; }

# _values ROW TARGET: of $PACE, one a line.
_values() { awk -v key="$PACE $1 $2" '$1 " " $2 " " $3 == key { print $5 }' "$SAMPLES"; }

# _ratios ROW TARGET: the same, each divided by $REFERENCE's sample (default: raw) of the same run.
_ratios() {
    awk -v pace="$PACE" -v row="$1" -v target="$2" -v reference="${REFERENCE:-raw}" '$1 == pace && $2 == row { value[$3, $4] = $5; runs[$4] }
        END { for (run in runs) if ((target, run) in value && value[reference, run] > 0) print value[target, run] == "wrong" ? "wrong" : value[target, run] / value[reference, run] }' "$SAMPLES"
}

# _summary COUNT: "median (least-greatest)" of the numbers on stdin, or "failed" unless there are so many.
# One sample "wrong" makes it "wrong data".
_summary() {
    sort -g | awk -v count="$1" '{ v[NR] = $1 } $1 == "wrong" { is_wrong = 1 }
        END {
            if (is_wrong) { printf "wrong data"; exit }
            if (NR == 0 || NR != count) { printf "failed"; exit }
            median = (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2
            number = median >= 100 ? "%.0f" : median >= 10 ? "%.1f" : "%.2f"
            printf NR == 1 ? number : number " (" number "-" number ")", median, v[1], v[NR]
        }'
}

run_count() { _values runs "$TABLE" | wc -l; }

# cell ROW TARGET, ratio_cell ROW TARGET: of $TABLE and $PACE.
cell() { _values "$1" "$2" | _summary "$(run_count)"; }
ratio_cell() { _ratios "$1" "$2" | _summary "$(run_count)"; }

# single_cell ROW TARGET: of what only the first run measures.
single_cell() { _values "$1" "$2" | _summary 1; }

# table_head TITLE COLUMN...
table_head() {
    local column line="| $1 |" rule="| --- |"
    for column in "${@:2}"; do
        line+=" $column |"
        rule+=" ---: |"
    done
    printf '\n%s\n%s\n' "$line" "$rule"
}

# table_row TEXT CELL_FUNCTION ROW TARGET...
table_row() {
    local target line="| $1 |"
    for target in "${@:4}"; do line+=" $("$2" "$3" "$target") |"; done
    echo "$line"
}

# table_rows "ROW TEXT"...: a column for each file system, and one for $MORE_TARGETS if that is set.
table_rows() {
    local row
    for row; do table_row "${row#* }" cell "${row%% *}" "${FILE_SYSTEMS[@]}" ${MORE_TARGETS:+"$MORE_TARGETS"}; done
}
