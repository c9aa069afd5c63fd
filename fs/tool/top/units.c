// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/top/units.h"

#include <math.h>

#include "base/text.h"

static void add_three_digits(struct text *text, double value, const char *unit)
{
    text_add(text, "%.*f%s", value < 9.995 ? 2 : value < 99.95 ? 1 : 0, value, unit);
}

static void add_scaled(struct text *text, double value, double step, const char *prefixes)
{
    value /= step;
    for (; value >= 999.5 && prefixes[1] != '\0'; prefixes++)
        value /= step;
    add_three_digits(text, value, (const char[]){*prefixes, '\0'});
}

void units_add_count(struct text *text, double count)
{
    if (isnan(count))
        text_add(text, "-");
    else if (count < 9.95 && count != (double)(int)count)
        text_add(text, "%.1f", count);
    else if (count < 9999.5)
        text_add(text, "%.0f", count);
    else
        add_scaled(text, count, 1000, "kMGTPE");
}

void units_add_bytes(struct text *text, double bytes)
{
    if (isnan(bytes))
        text_add(text, "-");
    else if (bytes < 999.5)
        text_add(text, "%.0f%s", bytes, bytes == 0 ? "" : "B");
    else
        add_scaled(text, bytes, 1024, "KMGTPE");
}

void units_add_time(struct text *text, double us)
{
    if (isnan(us))
        text_add(text, "-");
    else if (us < 999.5)
        text_add(text, "%.0fus", us);
    else if (us < 999.5e3)
        add_three_digits(text, us / 1e3, "ms");
    else if (us < 600e6)
        add_three_digits(text, us / 1e6, "s");
    else if (us < 600 * 60e6)
        text_add(text, "%.0fmin", us / 60e6);
    else
        text_add(text, "%.0fh", us / 3600e6);
}
