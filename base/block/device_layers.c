// SPDX-License-Identifier: Apache-2.0
// A device-mapper UUID is compared first, because any user can read it, and because it names the
// purpose of a map whatever its table is at the moment. LVM gives all its visible volumes the same
// kind of UUID, so their target types decide.
#include "base/block/device_layers.h"

#include <fnmatch.h>
#include <glob.h>
#include <string.h>

#include "base/block/device_mapper.h"
#include "base/block/sysfs.h"
#include "base/text.h"

enum evidence {
    BY_ATTRIBUTE, // the device's directory has this entry
    BY_NAME,      // the kernel's name of the device
    BY_MD_BITMAP, // md/bitmap/metadata
    BY_MD_LEVEL,
    BY_DM_UUID,
    BY_DM_TARGET,
};

struct row {
    enum evidence evidence;
    const char *pattern; // of fnmatch(3), with extended patterns
    struct device_layer layer;
};

// The first row that matches counts.
static const struct row rows[] = {
    {BY_ATTRIBUTE, "partition", {"partition", LAYER_PARTITION, STACK_SHARED, false}},
    {BY_ATTRIBUTE, "loop", {"loop device", LAYER_LOOP, STACK_SHARED, false}},
    // Each host has its own copy, which continues alone when the replication link fails.
    {BY_NAME, "drbd[0-9]*", {"DRBD", LAYER_MAPS, STACK_UNSHARED, true}},
    {BY_NAME, "bcache[0-9]*", {"bcache", LAYER_MAPS, STACK_UNSHARED, false}},

    // A clustered array depends on another lock manager, and on that one's fencing.
    {BY_MD_BITMAP, "clustered", {"clustered MD RAID", LAYER_MAPS, STACK_UNKNOWN, true}},
    {BY_MD_LEVEL, "@(raid0|linear)", {"MD without redundancy", LAYER_MAPS, STACK_SHARED, false}},
    // Each host decides alone which members are current, and resynchronizes them.
    {BY_MD_LEVEL, "*", {"MD RAID", LAYER_MAPS, STACK_UNSHARED, false}},

    {BY_DM_UUID, "mpath-*", {"multipath", LAYER_MULTIPATH, STACK_SHARED, false}},
    {BY_DM_UUID, "part+([0-9])-*", {"partition", LAYER_MAPS, STACK_SHARED, false}},
    {BY_DM_UUID, "CRYPT-@(LUKS1|LUKS2|PLAIN)-*", {"dm-crypt", LAYER_ENCRYPTS, STACK_SHARED, false}},
    {BY_DM_UUID, "CRYPT-INTEGRITY-*", {"dm-integrity", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_UUID,
     "CRYPT-SUBDEV-*",
     {"LUKS integrity or re-encryption", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_UUID,
     "LVM-*-@(tpool|tdata|tmeta)",
     {"LVM thin pool", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_UUID, "LVM-*-@(cdata|cmeta|cvol)", {"LVM cache", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_UUID, "LVM-*-@(vpool|vdata)", {"LVM VDO pool", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_UUID, "LVM-*-cow", {"LVM snapshot", LAYER_MAPS, STACK_UNSHARED, false}},

    {BY_DM_TARGET, "multipath", {"multipath", LAYER_MULTIPATH, STACK_SHARED, false}},
    {BY_DM_TARGET, "linear", {"dm-linear", LAYER_MAPS, STACK_SHARED, false}},
    {BY_DM_TARGET, "striped", {"dm-stripe", LAYER_MAPS, STACK_SHARED, false}},
    {BY_DM_TARGET, "crypt", {"dm-crypt", LAYER_ENCRYPTS, STACK_SHARED, false}},
    // These keep a mapping, a journal, a bitmap or data in the memory of one host.
    {BY_DM_TARGET, "thin?(-pool)", {"dm-thin", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_TARGET, "snapshot*", {"dm-snapshot", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_TARGET, "raid", {"dm-raid", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_TARGET, "mirror", {"dm-mirror", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_TARGET, "cache", {"dm-cache", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_TARGET, "writecache", {"dm-writecache", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_TARGET, "pcache", {"dm-pcache", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_TARGET, "integrity", {"dm-integrity", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_TARGET, "vdo", {"dm-vdo", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_TARGET, "era", {"dm-era", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_TARGET, "clone", {"dm-clone", LAYER_MAPS, STACK_UNSHARED, false}},
    {BY_DM_TARGET, "zoned", {"dm-zoned", LAYER_MAPS, STACK_UNSHARED, false}},
};

static const struct device_layer *find(enum evidence evidence, const char *value)
{
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (rows[i].evidence == evidence &&
            (evidence == BY_ATTRIBUTE ? sysfs_has(value, rows[i].pattern)
                                      : fnmatch(rows[i].pattern, value, FNM_EXTMATCH) == 0))
            return &rows[i].layer;
    }
    return NULL;
}

static const struct device_layer *find_in(enum evidence evidence, const char *directory,
                                          const char *attribute)
{
    char value[160];
    return sysfs_read(directory, attribute, value, sizeof(value)) ? find(evidence, value) : NULL;
}

static struct device_layer unknown(const char *prefix, const char *name, enum layer_role role)
{
    struct device_layer layer = {.role = role, .sharing = STACK_UNKNOWN, .holds_io = true};
    struct text text;
    text_init(&text, layer.name, sizeof(layer.name));
    text_add(&text, "%s%s", prefix, name);
    return layer;
}

// The worst target stands for a map of several types, which is neither a LUN nor all of one.
static struct device_layer identify_map(const struct stack_source *source, const char *directory)
{
    struct device_mapper_types types;
    struct device_layer worst = unknown("", "unreadable device-mapper table", LAYER_MAPS);
    source->read_types(sysfs_read_device(directory), &types);
    for (unsigned i = 0; i < types.count; i++) {
        const struct device_layer *known = find(BY_DM_TARGET, types.names[i]);
        struct device_layer layer =
            known != NULL ? *known : unknown("dm-", types.names[i], LAYER_MAPS);
        if (i == 0 || layer.sharing > worst.sharing)
            worst = layer;
    }
    if (types.count > 1)
        worst.role = LAYER_MAPS;
    return worst;
}

static bool has_slaves(const char *directory)
{
    char pattern[PATH_MAX];
    glob_t found = {};
    sysfs_join(pattern, directory, "slaves/*");
    bool has_any = glob(pattern, GLOB_NOSORT, NULL, &found) == 0;
    globfree(&found);
    return has_any;
}

struct device_layer device_layer_identify(const struct stack_source *source, const char *directory)
{
    const struct device_layer *known = find(BY_ATTRIBUTE, directory);
    if (known == NULL)
        known = find(BY_NAME, strrchr(directory, '/') + 1);
    if (known == NULL)
        known = find_in(BY_MD_BITMAP, directory, "md/bitmap/metadata");
    if (known == NULL)
        known = find_in(BY_MD_LEVEL, directory, "md/level");
    if (known == NULL)
        known = find_in(BY_DM_UUID, directory, "dm/uuid");
    if (known != NULL)
        return *known;
    if (sysfs_has(directory, "dm"))
        return identify_map(source, directory);
    if (has_slaves(directory))
        return unknown("", "stacked device", LAYER_MAPS);
    // Network block devices and RAM disks have no hardware behind them in sysfs.
    if (!sysfs_has(directory, "device"))
        return unknown("", "virtual device", LAYER_DISK);
    return (struct device_layer){"disk", LAYER_DISK, STACK_SHARED, false};
}
