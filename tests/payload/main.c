// SPDX-License-Identifier: Apache-2.0
// An order is a word, perhaps with a number; its answer a line that begins with "done".
#include <linux/virtio_config.h>
#include <linux/virtio_ids.h>
#include <stddef.h>

#include "tests/payload/payload.h"

enum { SERIAL = 0x3f8, SERIAL_STATUS = SERIAL + 5, TOLD_MAX = 4 };
enum { TICKS_BETWEEN_LOOKS = PAYLOAD_TICK_MS > 1 ? 1 : 8 };

static uint64_t wrong_count, longest_gap_ns;
static bool obeys_button;

static char *capture; // NULL: what is said goes to the serial port

static void put(char letter)
{
    if (capture != NULL)
        *capture++ = letter;
    else
        port_write(SERIAL, (uint8_t)letter);
}

void say(const char *text)
{
    for (; *text != '\0'; text++)
        put(*text);
}

void say_number(const char *before, uint64_t number)
{
    uint64_t place = 1;
    say(before);
    while (number / place >= 10)
        place *= 10;
    for (; place > 0; place /= 10)
        put((char)('0' + number / place % 10));
}

void wrong(const char *what, uint64_t number)
{
    if (wrong_count++ >= TOLD_MAX)
        return;
    say("WRONG ");
    say_number(what, number);
    say("\n");
}

// --- orders --------------------------------------------------------------------------------------

// The longest times are those since the report before.
static void report(uint64_t ignored)
{
    (void)ignored;
    say_number(" ticks ", ticks);
    say_number(" interrupts ", device_interrupts);
    say_number(" sweeps ", patterns.sweeps);
    say_number(" records ", patterns.records);
    say_number(" wrong ", wrong_count);
    say_number(" gap_us ", longest_gap_ns / 1000);
    say_number(" io_us ", patterns.longest_io_ns / 1000);
    longest_gap_ns = patterns.longest_io_ns = 0;
}

// Who comes to the console finds old answers there: his are behind this one.
static void mark(uint64_t number)
{
    say_number(" mark ", number);
}

static void scan(uint64_t ignored)
{
    (void)ignored;
    virtio_scan();
    ahci_scan();
    if (ahci_disk_count > 0)
        say_number(" ahci ", ahci_disk_count);
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        if (devices[slot].id == VIRTIO_ID_BLOCK || devices[slot].id == VIRTIO_ID_NET)
            say_number(devices[slot].id == VIRTIO_ID_BLOCK ? " disk " : " card ", slot);
    }
}

// The serial port would take minutes for this in an emulated host.
static void write_inventory(uint64_t ignored)
{
    enum { CONFIG_WORDS = 64 };
    static char text[128 << 10];
    capture = text;
    inventory_processor(ignored);
    inventory_functions(CONFIG_WORDS);
    inventory_tables(ignored);
    capture = NULL;
    virtio_write_first_disk(text, sizeof(text));
}

static void say_capacity(uint64_t ignored)
{
    struct device *disk = virtio_find(VIRTIO_ID_BLOCK);
    (void)ignored;
    say_number(" sectors ", *(volatile uint32_t *)disk->config);
    say_number(" announced ", virtio_has_news(disk));
}

static void count_pages(uint64_t count)
{
    patterns.page_count = count;
}

static void write_records(uint64_t does)
{
    patterns.writes = does != 0;
}

static void exchange(struct queue *queue, const volatile void *bytes, uint32_t length,
                     uint16_t flags)
{
    queue_put(queue, 0, bytes, length, flags);
    queue_submit(queue);
    queue_wait(queue);
}

// What comes at its virtio console goes back.
static void echo(uint64_t ignored)
{
    static volatile char line[64];
    struct queue *in = virtio_find(VIRTIO_ID_CONSOLE)->queues, *out = in + 1;
    (void)ignored;
    exchange(in, line, sizeof(line), VRING_DESC_F_WRITE);
    exchange(out, line, in->used.ring[(in->used.index - 1) % QUEUE_SIZE].len, 0);
}

// Who has the IPv4 address, asks the one behind it (RFC 826); until somebody answers.
static void arp(uint64_t address)
{
    enum {
        TO = 12,
        FROM = 18,
        KIND = 24,
        OPERATION = 33,
        SENDER = 34,
        OURS = 40,
        THEIRS = 50,
        END = 72
    };
    static const uint8_t request[] = {8, 6, 0, 1, 8, 0, 6, 4, 0, 1};
    static volatile uint8_t question[END], answer[2048];
    struct device *card = virtio_find(VIRTIO_ID_NET);
    for (unsigned i = 0; i < 6; i++) {
        question[TO + i] = 0xff;
        question[FROM + i] = question[SENDER + i] = card->config[i];
    }
    for (unsigned i = 0; i < sizeof(request); i++)
        question[KIND + i] = request[i];
    for (unsigned i = 0; i < 4; i++) {
        question[THEIRS + i] = (uint8_t)(address >> (24 - 8 * i));
        question[OURS + i] = (uint8_t)((address + 1) >> (24 - 8 * i));
    }
    exchange(&card->queues[1], question, sizeof(question), 0);
    do {
        exchange(&card->queues[0], answer, sizeof(answer), VRING_DESC_F_WRITE);
    } while (answer[KIND + 1] != request[1] || answer[OPERATION] != 2);
    say_number(" answered by ", answer[OURS + 3]);
}

// 0: memory that is not there; 1: a chain without an end; 2: more requests than the ring holds.
// The device must ask for a reset, and work after it.
static void be_hostile(uint64_t kind)
{
    static volatile uint64_t random;
    struct device *rng = virtio_find(VIRTIO_ID_RNG);
    struct queue *queue = rng->queues;
    queue_put(queue, 0, &random, sizeof(random),
              VRING_DESC_F_WRITE | (kind == 1 ? VRING_DESC_F_NEXT : 0));
    queue->descriptors[0].next = 0;
    queue->descriptors[0].addr |= kind == 0 ? UINT64_C(1) << 50 : 0;
    queue->available.index += kind == 2 ? 100 : 0;
    queue_submit(queue);
    while ((rng->common->device_status & VIRTIO_CONFIG_S_NEEDS_RESET) == 0)
        __asm__ volatile("hlt");
    rng->id = 0;
    random = 0;
    virtio_scan();
    exchange(queue, &random, sizeof(random), VRING_DESC_F_WRITE);
    say(random != 0 ? " works again" : " stays broken");
}

// 0: sleeps for ever; 1: off; 2: reset.
static void end(uint64_t how)
{
    enum { SLEEP_CONTROL = 0x620, OFF = 1 << 5 | 5 << 2, RESET = 0x622 };
    say("\n");
    processor_stop_ticks();
    if (how != 0)
        port_write(how == 1 ? SLEEP_CONTROL : RESET, how == 1 ? OFF : 1);
    for (;;)
        __asm__ volatile("hlt");
}

// From now on a device's interrupt powers it off, and the power button of hardware level 1 is one.
static void obey_button(uint64_t ignored)
{
    enum { BUTTON_PIN = 17, FIRST_ROUTE = 0x10, WINDOW = 4 };
    volatile uint32_t *ioapic = (volatile uint32_t *)0xfec00000;
    (void)ignored;
    ioapic[0] = FIRST_ROUTE + 2 * BUTTON_PIN;
    ioapic[WINDOW] = VECTOR_DEVICE;
    obeys_button = true;
}

static const struct order {
    const char *word;
    void (*run)(uint64_t number);
} orders[] = {
    {"report", report},
    {"mark", mark},
    {"leaf", features_say_leaf},
    {"msr", features_say_msr},
    {"hyperv", hyperv_start},
    {"enlightened", hyperv_report},
    {"scan", scan},
    {"pages", count_pages},
    {"records", write_records},
    {"echo", echo},
    {"arp", arp},
    {"hostile", be_hostile},
    {"obey", obey_button},
    {"cpuid", inventory_processor},
    {"bus", inventory_bus},
    {"firmware", inventory_firmware},
    {"functions", inventory_functions},
    {"inventory", write_inventory},
    {"order", inventory_boot_order},
    {"generation", inventory_generation},
    {"unmastered", virtio_try_without_mastering},
    {"capacity", say_capacity},
    {"screen", screen_start},
    {"paint", screen_paint},
    {"move", screen_move},
    {"keys", screen_tell_keys},
    {"pointer", screen_tell_pointer},
    {"nvram", nvram_start},
    {"count", nvram_count},
    {"increment", nvram_increment},
    {"counting", nvram_keep_counting},
    {"cd", ahci_read_cd},
    {"tray", ahci_use_tray},
    {"end", end},
};

static bool is_same(const char *a, const char *b)
{
    for (; *a == *b && *a != '\0'; b++)
        a++;
    return *a == *b;
}

static void hear(char typed)
{
    static char word[16];
    static unsigned length;
    static uint64_t number;
    if (typed >= '0' && typed <= '9')
        number = 10 * number + (uint64_t)(typed - '0');
    if (typed >= 'a' && length + 1 < sizeof(word))
        word[length++] = typed;
    if (typed != '\n')
        return;
    word[length] = '\0';
    say("done");
    for (size_t i = 0; i < sizeof(orders) / sizeof(orders[0]); i++) {
        if (is_same(word, orders[i].word))
            orders[i].run(number);
    }
    say("\n");
    number = length = 0;
}

static void watch_clock(void)
{
    static uint64_t last_ns, last_counter;
    uint64_t now_ns = clock_ns(), counter = __builtin_ia32_rdtsc();
    if (now_ns < last_ns || counter < last_counter)
        wrong("clock, at tick ", ticks);
    else if (now_ns - last_ns > longest_gap_ns)
        longest_gap_ns = now_ns - last_ns;
    last_ns = now_ns;
    last_counter = counter;
}

_Noreturn void payload_main(void);

_Noreturn void payload_main(void)
{
    say("ready\n");
    processor_start();
    for (unsigned turn = 0;; turn++) {
        __asm__ volatile("hlt");
        if (obeys_button && device_interrupts > 0)
            end(1);
        watch_clock();
        patterns_step();
        nvram_step();
        while (turn % TICKS_BETWEEN_LOOKS == 0 && (port_read(SERIAL_STATUS) & 1) != 0)
            hear((char)port_read(SERIAL));
    }
}
