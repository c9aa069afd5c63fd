// SPDX-License-Identifier: Apache-2.0
//
// exerciser STEPS SEED DIRECTORY...
//
// Two files are changed and read at random in every way that there is, one step after the other and
// each through any of the directories, which are one directory as different nodes see it. A copy in
// memory knows every byte. Descriptors and mappings stay open for long, so that each kernel has
// something to be wrong about. Exit 0 when all held; else the last steps are printed.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/random.h"
#include "tests/cluster/programs/fight.h"

enum {
    FILES = 2,
    NODES_MAX = 5,
    BLOCK = 4096,
    FILE_BYTES_MAX = 3 << 20, // several of the units in which space is taken and copied
    TRAIL_STEPS = 40,
};

enum way { WAY_BOTH, WAY_CACHED, WAY_DIRECT, WAY_APPEND, WAY_COUNT };

// A file as one node has it open.
struct view {
    int descriptors[WAY_COUNT]; // 0: closed
    uint8_t *map;               // NULL: none
};

struct model {
    _Alignas(BLOCK) uint8_t bytes[FILE_BYTES_MAX]; // zeros behind the size
    off_t size;
};

struct step {
    const char *what;
    int node, file;
    off_t at, length, from;
};

struct exerciser {
    struct model files[FILES];
    _Alignas(BLOCK) uint8_t seen[FILE_BYTES_MAX];
    struct random random;
    int directories[NODES_MAX], node_count;
    struct view views[NODES_MAX][FILES];
    int scratch; // what sendfile writes to
    long number;
    struct step trail[TRAIL_STEPS], *step;
};

static off_t below(struct exerciser *x, off_t end)
{
    return end > 0 ? (off_t)random_below(&x->random, (uint64_t)end) : 0;
}

static struct model *model_of(struct exerciser *x)
{
    return &x->files[x->step->file];
}

static int descriptor_of(struct exerciser *x, int file, enum way way)
{
    static const int flags[WAY_COUNT] = {O_RDWR, O_RDONLY, O_RDWR | O_DIRECT, O_WRONLY | O_APPEND};
    int *descriptor = &x->views[x->step->node][file].descriptors[way];

    if (*descriptor == 0)
        *descriptor = openat(x->directories[x->step->node], file == 0 ? "one" : "two",
                             flags[way] | O_CREAT | O_CLOEXEC, 0600);
    must(*descriptor, "open");
    return *descriptor;
}

static int descriptor(struct exerciser *x, enum way way)
{
    return descriptor_of(x, x->step->file, way);
}

// The kernel learns of a size that another node has set when somebody asks. NULL before Linux 6.6.
static uint8_t *mapping(struct exerciser *x)
{
    struct view *view = &x->views[x->step->node][x->step->file];
    struct stat found;

    must(fstat(descriptor(x, WAY_BOTH), &found), "fstat");
    if (view->map != NULL)
        return view->map;
    void *map =
        mmap(NULL, FILE_BYTES_MAX, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor(x, WAY_BOTH), 0);
    expect(map != MAP_FAILED || errno == ENODEV, "mmap", x->number);
    return view->map = map != MAP_FAILED ? map : NULL;
}

// The part of the step's range that is inside the file.
static off_t length_inside(struct exerciser *x)
{
    off_t left = model_of(x)->size - x->step->at;

    return left <= 0 ? 0 : left < x->step->length ? left : x->step->length;
}

static void align(struct exerciser *x, off_t unit)
{
    x->step->at -= x->step->at % unit;
    x->step->length += (unit - x->step->length % unit) % unit;
    if (x->step->at + x->step->length > FILE_BYTES_MAX)
        x->step->length -= unit;
}

// --- changes -------------------------------------------------------------------------------------

static void reach_end_of_step(struct exerciser *x)
{
    if (x->step->length > 0 && model_of(x)->size < x->step->at + x->step->length)
        model_of(x)->size = x->step->at + x->step->length;
}

// No byte of it is zero.
static const uint8_t *make_up(struct exerciser *x)
{
    uint8_t *bytes = model_of(x)->bytes + x->step->at;

    for (off_t i = 0; i < x->step->length; i++)
        bytes[i] = (uint8_t)(1 + (x->number + i / 509) % 255);
    reach_end_of_step(x);
    return bytes;
}

static void write_by(struct exerciser *x, enum way way)
{
    ssize_t written = pwrite(descriptor(x, way), make_up(x), (size_t)x->step->length, x->step->at);

    expect(written == x->step->length, "write", x->number);
}

static void write_plain(struct exerciser *x)
{
    write_by(x, WAY_BOTH);
}

static void write_direct(struct exerciser *x)
{
    align(x, BLOCK);
    write_by(x, WAY_DIRECT);
}

static void append(struct exerciser *x)
{
    x->step->at = model_of(x)->size;
    if (x->step->at + x->step->length <= FILE_BYTES_MAX)
        write_by(x, WAY_APPEND);
}

static void store(struct exerciser *x)
{
    uint8_t *map = mapping(x);

    x->step->length = length_inside(x);
    if (map != NULL)
        memcpy(map + x->step->at, make_up(x), (size_t)x->step->length);
}

// One in four leaves so little that it stands in the inode.
static void resize(struct exerciser *x)
{
    struct model *model = model_of(x);

    if (below(x, 4) == 0)
        x->step->at = below(x, 2000);
    must(ftruncate(descriptor(x, WAY_BOTH), x->step->at), "truncate");
    if (x->step->at < model->size)
        memset(model->bytes + x->step->at, 0, (size_t)(model->size - x->step->at));
    model->size = x->step->at;
}

static void allocate_by(struct exerciser *x, int mode)
{
    must(fallocate(descriptor(x, WAY_BOTH), mode, x->step->at, x->step->length), "fallocate");
    if ((mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) != 0)
        memset(model_of(x)->bytes + x->step->at, 0, (size_t)x->step->length);
    if ((mode & FALLOC_FL_KEEP_SIZE) == 0)
        reach_end_of_step(x);
}

static void allocate(struct exerciser *x)
{
    allocate_by(x, below(x, 2) == 0 ? FALLOC_FL_KEEP_SIZE : 0);
}

static void punch(struct exerciser *x)
{
    allocate_by(x, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE);
}

static void zero(struct exerciser *x)
{
    allocate_by(x, FALLOC_FL_ZERO_RANGE | (below(x, 2) == 0 ? FALLOC_FL_KEEP_SIZE : 0));
}

// From either file. Whole blocks are cloned.
static void copy(struct exerciser *x)
{
    struct step *step = x->step;
    int source = (int)below(x, FILES), from_descriptor = descriptor_of(x, source, WAY_BOTH);
    off_t unit = below(x, 4) == 0 ? 1 : BLOCK;
    struct stat found;

    align(x, unit);
    step->from = below(x, x->files[source].size) / unit * unit;
    if (step->length > x->files[source].size - step->from)
        step->length = x->files[source].size - step->from;
    if (source == step->file && labs(step->from - step->at) < step->length)
        return;
    must(fstat(from_descriptor, &found), "fstat"); // the kernel cuts at the size that it knows
    for (off_t from = step->from, to = step->at, end = to + step->length;
         to < end && !has_failed();)
        expect(copy_file_range(from_descriptor, &from, descriptor(x, WAY_BOTH), &to,
                               (size_t)(end - to), 0) > 0,
               "copy_file_range", x->number);
    memcpy(model_of(x)->bytes + step->at, x->files[source].bytes + step->from,
           (size_t)step->length);
    reach_end_of_step(x);
}

static void make_durable(struct exerciser *x)
{
    must(fsync(descriptor(x, WAY_BOTH)), "fsync");
}

static void close_view(struct view *view)
{
    if (view->map != NULL)
        munmap(view->map, FILE_BYTES_MAX);
    for (int way = 0; way < WAY_COUNT; way++) {
        if (view->descriptors[way] != 0)
            must(close(view->descriptors[way]), "close");
    }
    *view = (struct view){.map = NULL};
}

static void close_all(struct exerciser *x)
{
    close_view(&x->views[x->step->node][x->step->file]);
}

// --- looks ---------------------------------------------------------------------------------------

static void compare(struct exerciser *x, const uint8_t *seen, ssize_t length)
{
    const uint8_t *known = model_of(x)->bytes + x->step->at;
    char what[80];
    ssize_t same = 0;

    snprintf(what, sizeof(what), "%zd bytes, not %ld", length, (long)length_inside(x));
    expect(length == length_inside(x), what, x->number);
    if (has_failed() || memcmp(seen, known, (size_t)length) == 0)
        return;
    while (seen[same] == known[same])
        same++;
    snprintf(what, sizeof(what), "byte %ld is %u, not %u", (long)(x->step->at + same), seen[same],
             known[same]);
    errno = 0;
    expect(false, what, x->number);
}

static void read_by(struct exerciser *x, enum way way)
{
    compare(x, x->seen, pread(descriptor(x, way), x->seen, (size_t)x->step->length, x->step->at));
}

static void read_plain(struct exerciser *x)
{
    read_by(x, WAY_BOTH);
}

static void read_cached(struct exerciser *x)
{
    read_by(x, WAY_CACHED);
}

static void read_direct(struct exerciser *x)
{
    align(x, BLOCK);
    read_by(x, WAY_DIRECT);
}

static void read_all(struct exerciser *x)
{
    x->step->at = 0;
    x->step->length = FILE_BYTES_MAX;
    read_by(x, below(x, 2) == 0 ? WAY_CACHED : WAY_BOTH);
}

static void load(struct exerciser *x)
{
    const uint8_t *map = mapping(x);

    if (map != NULL)
        compare(x, map + x->step->at, length_inside(x));
}

static void send_away(struct exerciser *x)
{
    off_t at = x->step->at;
    struct stat found;

    must(fstat(descriptor(x, WAY_CACHED), &found), "fstat");
    must(lseek(x->scratch, 0, SEEK_SET), "lseek");
    ssize_t sent = sendfile(x->scratch, descriptor(x, WAY_CACHED), &at, (size_t)x->step->length);
    must(sent, "sendfile");
    compare(x, x->seen, pread(x->scratch, x->seen, (size_t)sent, 0));
}

// What is called a hole has nothing but zeros.
static void seek(struct exerciser *x)
{
    struct model *model = model_of(x);
    off_t data = lseek(descriptor(x, WAY_CACHED), x->step->at, SEEK_DATA);
    off_t hole_end = data >= 0 ? data : model->size;

    expect(data >= x->step->at || errno == ENXIO, "SEEK_DATA", x->number);
    expect(lseek(descriptor(x, WAY_CACHED), 0, SEEK_END) == model->size, "SEEK_END", x->number);
    for (off_t at = x->step->at; at < hole_end && !has_failed(); at++)
        expect(model->bytes[at] == 0, "SEEK_DATA has passed data", x->number);
}

// --- steps ---------------------------------------------------------------------------------------

static void take_step(struct exerciser *x)
{
#define KIND(function)                                                                             \
    {                                                                                              \
#function, function                                                                        \
    }
    static const struct {
        const char *name;
        void (*run)(struct exerciser *x);
    } kinds[] = {KIND(write_plain), KIND(write_direct), KIND(append),    KIND(store),
                 KIND(resize),      KIND(allocate),     KIND(punch),     KIND(zero),
                 KIND(copy),        KIND(make_durable), KIND(close_all), KIND(read_plain),
                 KIND(read_cached), KIND(read_direct),  KIND(read_all),  KIND(load),
                 KIND(send_away),   KIND(seek)};
    static const off_t spans[] = {16 * BLOCK, 128 * BLOCK, FILE_BYTES_MAX};
    struct step *step = &x->trail[x->number % TRAIL_STEPS];
    int node = x->step != NULL && below(x, 4) > 0 ? x->step->node : (int)below(x, x->node_count);
    off_t kind = below(x, sizeof(kinds) / sizeof(kinds[0])), span = spans[below(x, 3)];

    *step = (struct step){.what = kinds[kind].name, .node = node, .file = (int)below(x, FILES)};
    step->at = below(x, span);
    step->length =
        1 + below(x, below(x, 3) == 0 ? span - step->at : (span - step->at) % (3 * BLOCK));
    x->step = step;
    kinds[kind].run(x);
}

static void print_trail(const struct exerciser *x)
{
    for (long i = x->number > TRAIL_STEPS ? x->number - TRAIL_STEPS : 0; i < x->number; i++) {
        const struct step *step = &x->trail[i % TRAIL_STEPS];
        printf("%ld: node %d, file %d: %s at %ld, %ld bytes, from %ld\n", i, step->node + 1,
               step->file + 1, step->what, (long)step->at, (long)step->length, (long)step->from);
    }
}

int main(int argc, char **argv)
{
    static struct exerciser x;

    if (argc < 4 || argc > 3 + NODES_MAX) {
        fputs("usage: exerciser STEPS SEED DIRECTORY...\n", stderr);
        return 2;
    }
    random_init(&x.random, strtoull(argv[2], NULL, 10));
    for (; x.node_count < argc - 3; x.node_count++) {
        x.directories[x.node_count] =
            open(argv[3 + x.node_count], O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        must(x.directories[x.node_count], argv[3 + x.node_count]);
    }
    x.scratch = memfd_create("sent", MFD_CLOEXEC);
    must(x.scratch, "memfd_create");
    for (long steps = strtol(argv[1], NULL, 10); x.number < steps && !has_failed(); x.number++)
        take_step(&x);
    if (has_failed())
        print_trail(&x);
    for (int i = 0; i < x.node_count * FILES; i++)
        close_view(&x.views[i / FILES][i % FILES]);
    return has_failed() ? 1 : 0;
}
