// SPDX-License-Identifier: Apache-2.0
// What a guest could reach that has broken out into the compact engine's process.
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/host/child.h"
#include "base/host/local_socket.h"
#include "base/text.h"
#include "hypervisor/engine/channel/disk_sockets.h"
#include "hypervisor/engine/native/machine/confinement.h"
#include "hypervisor/vm/hardware/machine_options.h"

enum { DISK, CD, FOREIGN, DATAGRAMS, SOCKETS };

static char folder[] = "/tmp/confinement.XXXXXX";
static struct sockaddr_un addresses[SOCKETS];
static int listeners[SOCKETS];
static pid_t outsider;

static const char *path_of(unsigned socket)
{
    return addresses[socket].sun_path;
}

static int set_up(void **state)
{
    (void)state;
    assert_non_null(mkdtemp(folder));
    for (unsigned i = 0; i < SOCKETS; i++) {
        struct text path;
        addresses[i].sun_family = AF_UNIX;
        text_init(&path, addresses[i].sun_path, sizeof(addresses[i].sun_path));
        text_add(&path, "%s/%u", folder, i);
        listeners[i] =
            i == DATAGRAMS ? socket(AF_UNIX, SOCK_DGRAM, 0) : local_socket_listen(path.bytes, 8);
    }
    outsider = getpid();
    return bind(listeners[DATAGRAMS], (struct sockaddr *)&addresses[DATAGRAMS],
                sizeof(addresses[0]));
}

static int tear_down(void **state)
{
    (void)state;
    for (unsigned i = 0; i < SOCKETS; i++) {
        close(listeners[i]);
        unlink(path_of(i));
    }
    return rmdir(folder);
}

static void assert_confined(bool (*holds)(void))
{
    const struct machine_options machine = {.disks = {[MACHINE_DISKS_MAX - 1] = path_of(DISK)},
                                            .cdroms = {{.sockets = {NULL, path_of(CD)}}}};
    struct usher usher = {.is_running = false};
    int asking = usher_start(&usher, &machine);
    assert_true(asking >= 0);
    pid_t child = fork();
    if (child == 0) {
        disk_sockets_use_usher(asking);
        _exit(confinement_enter() != 0 ? 2 : !holds());
    }
    close(asking);
    int status = child_reap(child);
    usher_stop(&usher);
    assert_int_equal(status, 0);
}

static bool has_caller(unsigned socket)
{
    int caller = accept(listeners[socket], NULL, NULL);
    return caller >= 0 && close(caller) == 0;
}

static bool reaches_its_disks(void)
{
    return disk_socket_connect(path_of(DISK)) >= 0 && disk_socket_connect(path_of(CD)) >= 0;
}

static void test_it_reaches_its_own_disks(void **state)
{
    (void)state;
    assert_confined(reaches_its_disks);
    assert_true(has_caller(DISK) && has_caller(CD));
}

static bool reaches_no_other_socket(void)
{
    int pair[2];
    return disk_socket_connect(path_of(FOREIGN)) < 0 && errno == EACCES &&
           local_socket_connect(path_of(FOREIGN)) == -EPERM &&
           socketpair(AF_UNIX, SOCK_DGRAM, 0, pair) == 0 &&
           connect(pair[0], (struct sockaddr *)&addresses[DATAGRAMS], sizeof(addresses[0])) != 0;
}

static void test_it_reaches_no_other_socket(void **state)
{
    (void)state;
    assert_confined(reaches_no_other_socket);
    assert_false(has_caller(FOREIGN));
}

// A request that passes the filter meets the invalid descriptor.
static bool types_nothing(void)
{
    return ioctl(-1, TIOCSTI, "x") != 0 && errno == EPERM && ioctl(-1, TUNSETOFFLOAD, 0) != 0 &&
           errno == EBADF;
}

static void test_it_cannot_type_into_a_terminal(void **state)
{
    (void)state;
    assert_confined(types_nothing);
}

#if CONFINEMENT_HAS_JAIL
// The filter must allow both calls, so only the jail stops these.
static bool reaches_no_process(void)
{
    const struct msghdr message = {.msg_name = &addresses[DATAGRAMS],
                                   .msg_namelen = sizeof(addresses[0])};
    int pair[2];
    return socketpair(AF_UNIX, SOCK_DGRAM, 0, pair) == 0 && sendmsg(pair[0], &message, 0) < 0 &&
           errno == ENOENT && syscall(SYS_tgkill, outsider, outsider, 0) != 0 && errno == EPERM &&
           open("/", O_RDONLY) < 0;
}

static void test_root_is_jailed(void **state)
{
    (void)state;
    if (geteuid() != 0)
        skip();
    assert_confined(reaches_no_process);
}
#endif

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_it_reaches_its_own_disks),
        cmocka_unit_test(test_it_reaches_no_other_socket),
        cmocka_unit_test(test_it_cannot_type_into_a_terminal),
#if CONFINEMENT_HAS_JAIL
        cmocka_unit_test(test_root_is_jailed),
#endif
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
