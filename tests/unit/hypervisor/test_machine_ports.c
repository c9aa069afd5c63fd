// SPDX-License-Identifier: Apache-2.0
// Ports between programs of a guest and of its host, from both ends. No KVM.
#include <linux/virtio_console.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/text.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/virtio/virtio_console.h"
#include "tests/unit/hypervisor/guest_driver.h"

enum { BUFFER = 0x100000 };
enum { TO_GUEST, FROM_GUEST, CONTROL_TO_GUEST, CONTROL_FROM_GUEST, CONSOLE_QUEUES };
enum { CONTROL = 0x110000, MESSAGES = 0x120000, MESSAGE_ROOM = 128 };

struct port {
    struct guest_driver driver;
    struct virtio_console console;
    int news; // the epoll instance
    char path[40];
};

// What the machine's thread does when `news` has something.
static void port_work(struct port *port)
{
    struct epoll_event event;
    while (epoll_wait(port->news, &event, 1, 0) == 1)
        virtio_console_ready(&port->console, event.data.u64);
}

static void port_say(struct port *port, uint16_t event, uint16_t value)
{
    const struct virtio_console_control control = {.event = event, .value = value};
    memcpy(guest_ram_at(&port->driver.ram, CONTROL, sizeof(control)), &control, sizeof(control));
    guest_driver_send(&port->driver, CONTROL_FROM_GUEST,
                      &(struct guest_buffer){CONTROL, sizeof(control), false}, 1);
    virtio_served_kicked(&port->console.served, CONTROL_FROM_GUEST);
    assert_int_equal(guest_driver_take(&port->driver, CONTROL_FROM_GUEST), 0);
}

// The next control message that the guest gets; it has given room for some.
static const uint8_t *port_hear(struct port *port, uint16_t event, uint16_t value)
{
    unsigned index = port->driver.seen[CONTROL_TO_GUEST];
    struct virtio_console_control control;
    assert_true(guest_driver_take(&port->driver, CONTROL_TO_GUEST) >= (int64_t)sizeof(control));
    const uint8_t *bytes =
        guest_ram_at(&port->driver.ram, MESSAGES + index * MESSAGE_ROOM, MESSAGE_ROOM);
    memcpy(&control, bytes, sizeof(control));
    assert_int_equal(control.event, event);
    assert_int_equal(control.value, value);
    return bytes + sizeof(control);
}

static void port_init(struct port *port)
{
    TEXT(why, 200);
    snprintf(port->path, sizeof(port->path), "/tmp/lunvm-port-%d", (int)getpid());
    const struct virtio_console_options ports[VIRTIO_CONSOLE_PORTS_MAX] = {{"agent", port->path}};
    guest_driver_init(&port->driver);
    port->news = epoll_create1(EPOLL_CLOEXEC);
    assert_true(
        virtio_console_init(&port->console, &port->driver.place, ports, port->news, 100, &why));
    assert_true(guest_driver_start(&port->driver, 1 << VIRTIO_CONSOLE_F_MULTIPORT, CONSOLE_QUEUES));
    for (unsigned i = 0; i < GUEST_DRIVER_RING_SIZE; i++)
        guest_driver_send(&port->driver, CONTROL_TO_GUEST,
                          &(struct guest_buffer){MESSAGES + i * MESSAGE_ROOM, MESSAGE_ROOM, true},
                          1);
    virtio_served_kicked(&port->console.served, CONTROL_TO_GUEST);
    port_say(port, VIRTIO_CONSOLE_DEVICE_READY, 1);
    port_hear(port, VIRTIO_CONSOLE_PORT_ADD, 1);
    port_say(port, VIRTIO_CONSOLE_PORT_READY, 1);
    assert_string_equal((const char *)port_hear(port, VIRTIO_CONSOLE_PORT_NAME, 1), "agent");
    port_hear(port, VIRTIO_CONSOLE_PORT_OPEN, 0);
}

static int port_connect(struct port *port)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int client = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    strcpy(address.sun_path, port->path);
    assert_int_equal(connect(client, (struct sockaddr *)&address, sizeof(address)), 0);
    port_work(port);
    port_hear(port, VIRTIO_CONSOLE_PORT_OPEN, 1);
    return client;
}

static void port_deinit(struct port *port)
{
    virtio_served_deinit(&port->console.served);
    virtio_console_hang_up(&port->console);
    guest_driver_deinit(&port->driver);
    close(port->news);
    unlink(port->path);
}

static void port_carries_what_both_sides_say(void **state)
{
    static struct port port;
    char heard[8] = "";
    (void)state;
    port_init(&port);
    int client = port_connect(&port);
    // What comes before the guest listens waits, and so does what it has no room for.
    assert_int_equal(write(client, "hello", 5), 5);
    port_work(&port);
    port_say(&port, VIRTIO_CONSOLE_PORT_OPEN, 1);
    port_work(&port);
    guest_driver_send(&port.driver, TO_GUEST, &(struct guest_buffer){BUFFER, 64, true}, 1);
    virtio_served_kicked(&port.console.served, TO_GUEST);
    port_work(&port);
    assert_int_equal(guest_driver_take(&port.driver, TO_GUEST), 5);
    assert_memory_equal(guest_ram_at(&port.driver.ram, BUFFER, 5), "hello", 5);

    guest_driver_send(&port.driver, FROM_GUEST, &(struct guest_buffer){BUFFER, 5, false}, 1);
    virtio_served_kicked(&port.console.served, FROM_GUEST);
    assert_int_equal(guest_driver_take(&port.driver, FROM_GUEST), 0);
    assert_int_equal(read(client, heard, sizeof(heard)), 5);
    assert_string_equal(heard, "hello");

    close(client);
    guest_driver_send(&port.driver, TO_GUEST, &(struct guest_buffer){BUFFER, 64, true}, 1);
    virtio_served_kicked(&port.console.served, TO_GUEST);
    port_work(&port);
    port_hear(&port, VIRTIO_CONSOLE_PORT_OPEN, 0);
    port_deinit(&port);
}

static void port_is_open_where_it_is_loaded(void **state)
{
    static struct port port;
    static uint8_t bytes[8192];
    char heard[8] = "";
    struct device_state saved = {.bytes = bytes, .capacity = sizeof(bytes)};
    (void)state;
    port_init(&port);
    int client = port_connect(&port);
    port_say(&port, VIRTIO_CONSOLE_PORT_OPEN, 1);
    virtio_console_state(&port.console, &saved);
    struct device_state loaded = {.bytes = bytes, .capacity = saved.length, .loads = true};
    port.console.ports[0].is_open = false;
    virtio_console_state(&port.console, &loaded);
    assert_false(loaded.is_cut);
    virtio_served_kicked(&port.console.served, CONTROL_TO_GUEST);
    port_hear(&port, VIRTIO_CONSOLE_PORT_OPEN, 1);
    assert_true(port.console.ports[0].is_open);
    guest_driver_send(&port.driver, FROM_GUEST, &(struct guest_buffer){BUFFER, 5, false}, 1);
    virtio_served_kicked(&port.console.served, FROM_GUEST);
    assert_int_equal(guest_driver_take(&port.driver, FROM_GUEST), 0);
    assert_int_equal(read(client, heard, sizeof(heard)), 5);
    close(client);
    port_deinit(&port);
}

static void port_waits_for_a_slow_client(void **state)
{
    enum { BYTES = 1 << 20 };
    static struct port port;
    static uint8_t heard[BYTES];
    size_t count = 0;
    (void)state;
    port_init(&port);
    int client = port_connect(&port);
    uint8_t *bytes = guest_ram_at(&port.driver.ram, 0x200000, BYTES);
    for (size_t i = 0; i < BYTES; i++)
        bytes[i] = (uint8_t)(i / 251);
    guest_driver_send(&port.driver, FROM_GUEST, &(struct guest_buffer){0x200000, BYTES, false}, 1);
    virtio_served_kicked(&port.console.served, FROM_GUEST);
    assert_int_equal(guest_driver_take(&port.driver, FROM_GUEST), -1);
    while (count < BYTES) {
        ssize_t more = read(client, heard + count, BYTES - count);
        assert_true(more > 0);
        count += (size_t)more;
        port_work(&port);
    }
    assert_memory_equal(heard, bytes, BYTES);
    assert_int_equal(guest_driver_take(&port.driver, FROM_GUEST), 0);

    // A client that goes away in the middle does not stop the guest.
    guest_driver_send(&port.driver, FROM_GUEST, &(struct guest_buffer){0x200000, BYTES, false}, 1);
    virtio_served_kicked(&port.console.served, FROM_GUEST);
    close(client);
    port_work(&port);
    assert_int_equal(guest_driver_take(&port.driver, FROM_GUEST), 0);
    port_hear(&port, VIRTIO_CONSOLE_PORT_OPEN, 0);
    close(port_connect(&port));
    port_deinit(&port);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(port_carries_what_both_sides_say),
        cmocka_unit_test(port_is_open_where_it_is_loaded),
        cmocka_unit_test(port_waits_for_a_slow_client),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
