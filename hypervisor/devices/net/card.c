// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/devices/net/card.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <linux/virtio_net.h>
#include <net/if.h>
#include <spawn.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/text.h"
#include "hypervisor/devices/vm_log.h"

void card_add_mac(struct text *text, const uint8_t mac[CARD_MAC_BYTES])
{
    text_add(text, "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1], mac[2], mac[3], mac[4], mac[5]);
}

static int open_tap(const char *name)
{
    struct ifreq wish = {.ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
    int header_bytes = sizeof(struct virtio_net_hdr_v1);
    if (if_nametoindex(name) == 0) // else it would be made, without a bridge
        return -1;
    int tap = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    strncpy(wish.ifr_name, name, sizeof(wish.ifr_name) - 1);
    if (tap < 0 ||
        (ioctl(tap, TUNSETIFF, &wish) == 0 && ioctl(tap, TUNSETVNETHDRSZ, &header_bytes) == 0))
        return tap;
    close(tap);
    return -1;
}

// It goes into the background when it is ready, and has said on standard error why if it is not.
static bool start_passt(int socket)
{
    static const char *const arguments[] = {"passt", "--fd", "3",           "--quiet",
                                            "--mtu", "1500", "--no-map-gw", NULL};
    posix_spawn_file_actions_t files;
    pid_t child;
    int waited = -1;
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, socket, 3);
    if (posix_spawnp(&child, arguments[0], &files, NULL, (char *const *)arguments, environ) == 0)
        TEMP_FAILURE_RETRY(waitpid(child, &waited, 0));
    posix_spawn_file_actions_destroy(&files);
    return waited == 0;
}

static int open_passt(void)
{
    int pair[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
        return -1;
    bool is_started = fcntl(pair[0], F_SETFL, O_NONBLOCK) == 0 && start_passt(pair[1]);
    close(pair[1]);
    if (!is_started)
        close(pair[0]);
    return is_started ? pair[0] : -1;
}

bool card_open(struct card_files *files, const char *tap, struct text *why)
{
    bool is_user = strcmp(tap, CARD_USER) == 0;
    *files = (struct card_files){is_user ? open_passt() : open_tap(tap), -1};
    if (files->tap < 0 && is_user)
        text_add(why,
                 "%s: cannot start passt; check that the package passt is installed and that the "
                 "host has a default route",
                 tap);
    else if (files->tap < 0)
        text_add(why, "%s: cannot open the tap device: %s; %s", tap, strerror(errno),
                 errno == EPERM || errno == EACCES ? "run as root"
                 : errno == EBUSY                  ? "another VM or program is using it"
                                  : "create one with `ip tuntap add dev NAME mode tap`");
    else if (!is_user)
        files->vhost = open("/dev/vhost-net", O_RDWR | O_CLOEXEC);
    return files->tap >= 0;
}

void card_close(struct card_files *files)
{
    if (files->tap >= 0)
        close(files->tap);
    if (files->vhost >= 0)
        close(files->vhost);
    *files = (struct card_files){-1, -1};
}

bool card_is_on_tap(const struct card_files *files)
{
    int header_bytes;
    return ioctl(files->tap, TUNGETVNETHDRSZ, &header_bytes) == 0;
}

void card_announce(const struct card_files *files, const uint8_t mac[CARD_MAC_BYTES])
{
    enum { KIND = 12, SENDER = 22, TARGET = 32 };
    static const uint8_t request[] = {0x80, 0x35, 0, 1, 8, 0, CARD_MAC_BYTES, 4, 0, 3};
    uint8_t bytes[sizeof(struct virtio_net_hdr_v1) + ETH_ZLEN] = {0};
    uint8_t *frame = bytes + sizeof(struct virtio_net_hdr_v1);
    memset(frame, 0xff, CARD_MAC_BYTES);
    memcpy(frame + CARD_MAC_BYTES, mac, CARD_MAC_BYTES);
    memcpy(frame + KIND, request, sizeof(request));
    memcpy(frame + SENDER, mac, CARD_MAC_BYTES);
    memcpy(frame + TARGET, mac, CARD_MAC_BYTES);
    if (card_is_on_tap(files) && write(files->tap, bytes, sizeof(bytes)) < 0)
        vm_log("cannot announce a NIC's MAC address: %s; check that its tap device is up",
               strerror(errno));
}
