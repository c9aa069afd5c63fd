// SPDX-License-Identifier: Apache-2.0
// The agent's port is on a virtio console with several ports (virtio 1.2, 5.3). Its number is known
// for each board, so the device's control messages are not read.
#include <linux/pci_regs.h>
#include <linux/virtio_console.h>
#include <linux/virtio_ids.h>
#include <stddef.h>

#include "tests/ha/guest/board.h"
#include "tests/ha/guest/tenant.h"
#include "tests/payload/payload.h"

enum { CONSOLE = 0x10431af4, TRANSITIONAL_CONSOLE = 0x10031af4 };
enum { CONTROL_OUT = 3, SECOND_PORT_IN = 4, QUEUE_COUNT = 6 };
enum { TEXT_BYTES = 256, MARK = 0xff };

static struct queue queues[QUEUE_COUNT], *input, *output;
static volatile char received[TEXT_BYTES];
static char request[TEXT_BYTES], answer[TEXT_BYTES];
static unsigned request_length, answer_length, depth;

static void send(struct queue *queue, const void *bytes, unsigned length)
{
    queue_put(queue, 0, bytes, length, 0);
    queue_submit(queue);
    queue_wait(queue);
}

static void control(uint32_t port, uint16_t event)
{
    static struct virtio_console_control message;
    message = (struct virtio_console_control){port, event, 1};
    send(&queues[CONTROL_OUT], &message, sizeof(message));
}

static void offer_buffer(void)
{
    queue_put(input, 0, received, sizeof(received), VRING_DESC_F_WRITE);
    queue_submit(input);
}

static bool is_console(unsigned slot)
{
    uint32_t identity = config_read(slot, PCI_VENDOR_ID);
    return identity == CONSOLE || identity == TRANSITIONAL_CONSOLE;
}

void agent_start(void)
{
    unsigned slot = 0, bus = pci_bus, port = board_is_q35() ? 1 : 0;
    pci_bus = 0;
    while (slot < SLOTS - 1 && !is_console(slot))
        slot++;
    virtio_drive(slot, queues, QUEUE_COUNT, 1 << VIRTIO_CONSOLE_F_MULTIPORT);
    devices[slot].id = VIRTIO_ID_CONSOLE; // so that virtio_scan leaves it alone
    pci_bus = bus;
    input = &queues[port == 0 ? 0 : SECOND_PORT_IN];
    output = input + 1;
    offer_buffer();
    control(0, VIRTIO_CONSOLE_DEVICE_READY);
    control(port, VIRTIO_CONSOLE_PORT_READY);
    control(port, VIRTIO_CONSOLE_PORT_OPEN);
}

// What follows these words in the request, or NULL.
static const char *after(const char *words)
{
    for (const char *start = request; *start != '\0'; start++) {
        unsigned length = 0;
        while (words[length] != '\0' && start[length] == words[length])
            length++;
        if (words[length] == '\0')
            return start + length;
    }
    return NULL;
}

static void add(const char *text)
{
    while (*text != '\0')
        answer[answer_length++] = *text++;
}

static void add_sync(const char *id)
{
    add("\xff{\"return\":");
    for (; *id != '}' && *id != '\0'; id++)
        answer[answer_length++] = *id;
    add("}");
}

static void obey(void)
{
    bool was_frozen = tenant_is_frozen();
    answer_length = 0;
    if (after("guest-sync") != NULL && after("\"id\":") != NULL) {
        add_sync(after("\"id\":"));
    } else if (after("fsfreeze-status") != NULL) {
        add(was_frozen ? "{\"return\":\"frozen\"}" : "{\"return\":\"thawed\"}");
    } else if (after("fsfreeze-thaw") != NULL) {
        tenant_set_frozen(false);
        add(was_frozen ? "{\"return\":1}" : "{\"return\":0}");
    } else if (after("fsfreeze-freeze") != NULL && !was_frozen) {
        tenant_set_frozen(true);
        add("{\"return\":1}");
    } else if (after("guest-shutdown") != NULL && !was_frozen) {
        board_power_off();
    } else {
        add("{\"error\":{\"class\":\"CommandNotFound\",\"desc\":\"not available\"}}");
    }
    add("\n");
    send(output, answer, answer_length);
}

// No request has a brace in a string.
static void take(char byte)
{
    if ((uint8_t)byte == MARK || request_length == sizeof(request) - 1)
        request_length = depth = 0;
    if (depth == 0 && byte != '{')
        return;
    request[request_length++] = byte;
    depth += byte == '{';
    depth -= byte == '}';
    if (depth > 0)
        return;
    request[request_length] = '\0';
    request_length = 0;
    obey();
}

void agent_serve(void)
{
    if (!queue_is_idle(input))
        return;
    uint32_t length = input->used.ring[(uint16_t)(input->used.index - 1) % QUEUE_SIZE].len;
    for (uint32_t i = 0; i < length; i++)
        take(received[i]);
    offer_buffer();
}
