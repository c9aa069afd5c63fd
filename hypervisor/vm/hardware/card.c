// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/hardware/card.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <linux/virtio_net.h>
#include <net/if.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/capabilities.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/bridge.h"

const char *const card_model_names[CARD_MODELS] = {[CARD_VIRTIO] = "virtio",
                                                   [CARD_E1000] = "e1000",
                                                   [CARD_E1000E] = "e1000e",
                                                   [CARD_VMXNET3] = "vmxnet3"};

void card_add_mac(struct text *text, const uint8_t mac[CARD_MAC_BYTES])
{
    text_add(text, "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1], mac[2], mac[3], mac[4], mac[5]);
}

void card_add_network(struct text *text, const struct card_options *card)
{
    if (card->tap != NULL)
        text_add(text, "%s", card->tap);
    else
        text_add(text, "bridge=%s", card->bridge);
    if (card->vlan != 0)
        text_add(text, ",vlan=%u", card->vlan);
}

// --- tap devices ---------------------------------------------------------------------------------

static bool add_file(struct card_files *files, int file)
{
    if (file < 0)
        return false;
    files->vhosts[files->count] = -1;
    files->taps[files->count++] = file;
    return true;
}

// False with errno, and nothing is open.
static bool open_queues(struct card_files *files, const char *name, unsigned count, bool is_new)
{
    const int header_bytes = sizeof(struct virtio_net_hdr_v1);
    const int flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR | (count > 1 ? IFF_MULTI_QUEUE : 0);
    for (unsigned i = 0; i < count; i++) {
        struct ifreq wish = {.ifr_flags = (short)(flags | (is_new && i == 0 ? IFF_TUN_EXCL : 0))};
        text_copy(wish.ifr_name, sizeof(wish.ifr_name), name);
        if (!add_file(files, open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC)) ||
            ioctl(files->taps[i], TUNSETIFF, &wish) != 0 ||
            ioctl(files->taps[i], TUNSETVNETHDRSZ, &header_bytes) != 0) {
            card_close(files);
            return false;
        }
    }
    return true;
}

static const char *advise(int error, unsigned queues)
{
    if (error == EPERM || error == EACCES)
        return "run as root";
    if (error == EBUSY)
        return "another VM or program is using it";
    if (error == EINVAL && queues <= 1)
        return "it is not a tap device with one queue; for a bridge use `--net bridge=NAME`";
    return queues > 1 ? "create one with `ip tuntap add dev NAME mode tap multi_queue`"
                      : "create one with `ip tuntap add dev NAME mode tap`";
}

static bool open_tap(struct card_files *files, const struct card_options *card, struct text *why)
{
    // A missing one would be made, without a bridge.
    if (if_nametoindex(card->tap) != 0 &&
        open_queues(files, card->tap, card_queue_pairs(card), false))
        return true;
    text_fail(why, CODE_NETWORK, "%s: cannot open the tap device: %s; %s", card->tap,
              strerror(errno), advise(errno, card->queues));
    return false;
}

// It is named after the NIC's address. A letter follows if that name is taken, as in a migration
// between two nodes that share a network namespace.
static bool create_tap(struct card_files *files, const struct card_options *card,
                       char name[IFNAMSIZ])
{
    const uint8_t *mac = card->mac;
    int length = snprintf(name, IFNAMSIZ, BRIDGE_TAP_PREFIX "%02x%02x%02x%02x%02x%02x", mac[0],
                          mac[1], mac[2], mac[3], mac[4], mac[5]);
    name[length + 1] = '\0';
    for (char letter = 'g'; !open_queues(files, name, card_queue_pairs(card), true); letter++) {
        if (errno != EBUSY || letter > 'z')
            return false;
        name[length] = letter;
    }
    return true;
}

static bool find_bridge(struct bridge *bridge, const struct card_options *card, unsigned mtu,
                        struct text *why)
{
    if (!bridge_find(bridge, card->bridge, card->vlan, why))
        return false;
    if (mtu > bridge->mtu)
        text_fail(why, CODE_NETWORK,
                  "%s: the bridge has an MTU of %u on this host, but the NIC has %u", card->bridge,
                  bridge->mtu, mtu);
    return mtu <= bridge->mtu;
}

static bool open_on_bridge(struct card_files *files, const struct card_options *card,
                           unsigned guest_mtu, struct text *why)
{
    unsigned mtu = card->mtu != 0 ? card->mtu : guest_mtu;
    char name[IFNAMSIZ];
    struct bridge bridge;
    if (!find_bridge(&bridge, card, mtu, why))
        return false;
    if (!create_tap(files, card, name)) {
        text_fail(why, CODE_NETWORK, "%s: cannot create a tap device for the bridge: %s%s",
                  card->bridge, strerror(errno),
                  errno == EPERM || errno == EACCES ? "; run as root"
                  : errno == ENOENT ? "; this host has no /dev/net/tun (modprobe tun)"
                                    : "");
        return false;
    }
    if (!bridge_add_port(&bridge, name, why)) {
        card_close(files);
        return false;
    }
    files->mtu = mtu != 0 ? mtu : bridge.mtu;
    return true;
}

bool card_find_tap(const struct card_options *card, char name[CARD_NAME_BYTES])
{
    struct ifreq found = {0};
    if (card->tap == NULL && card->held.count > 0)
        ioctl(card->held.taps[0], TUNGETIFF, &found);
    text_copy(name, CARD_NAME_BYTES, card->tap != NULL ? card->tap : found.ifr_name);
    return name[0] != '\0' && strcmp(name, CARD_USER) != 0;
}

bool card_hold(struct card_options *card, unsigned guest_mtu, struct text *why)
{
    return card->tap != NULL || card->held.count > 0 ||
           open_on_bridge(&card->held, card, guest_mtu, why);
}

bool card_move(const struct card_options *card, const struct card_options *network,
               struct text *why)
{
    struct ifreq tap;
    struct bridge bridge;
    if (ioctl(card->held.taps[0], TUNGETIFF, &tap) != 0) {
        text_fail(why, CODE_NETWORK, "%s: cannot find the NIC's tap device: %s", card->bridge,
                  strerror(errno));
        return false;
    }
    return find_bridge(&bridge, network, card->held.mtu, why) &&
           bridge_remove_port(tap.ifr_name, why) && bridge_add_port(&bridge, tap.ifr_name, why);
}

static bool open_held(struct card_files *files, const struct card_options *card, struct text *why)
{
    files->mtu = card->held.mtu;
    for (unsigned i = 0; i < card->held.count; i++) {
        if (!add_file(files, fcntl(card->held.taps[i], F_DUPFD_CLOEXEC, 0))) {
            text_fail(why, CODE_NETWORK, "%s: cannot open the tap device: %s", card->bridge,
                      strerror(errno));
            card_close(files);
            return false;
        }
    }
    return true;
}

// --- passt ---------------------------------------------------------------------------------------

// It goes into the background when it is ready, and has said on standard error why if it is not.
static bool start_passt(int socket, unsigned mtu)
{
    TEXT(size, 12);
    text_add(&size, "%u", mtu != 0 ? mtu : ETH_DATA_LEN);
    // passt would look up "nobody", which its AppArmor profile in Debian 12 forbids.
    const char *user = capabilities_is_real_root() ? "--runas=65534:65534" : NULL;
    const char *const arguments[] = {"passt",    "--fd",        "3",  "--quiet", "--mtu",
                                     size.bytes, "--no-map-gw", user, NULL};
    posix_spawn_file_actions_t files;
    pid_t child;
    int waited = -1;
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, socket, 3);
    posix_spawn_file_actions_addclosefrom_np(&files, 4); // not left to execve(2): see child.c
    if (posix_spawnp(&child, arguments[0], &files, NULL, (char *const *)arguments, environ) == 0)
        TEMP_FAILURE_RETRY(waitpid(child, &waited, 0));
    posix_spawn_file_actions_destroy(&files);
    return waited == 0;
}

static int open_passt(unsigned mtu)
{
    int pair[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
        return -1;
    bool is_started = fcntl(pair[0], F_SETFL, O_NONBLOCK) == 0 && start_passt(pair[1], mtu);
    close(pair[1]);
    if (!is_started)
        close(pair[0]);
    return is_started ? pair[0] : -1;
}

static bool open_user(struct card_files *files, struct text *why)
{
    if (add_file(files, open_passt(files->mtu)))
        return true;
    text_fail(why, CODE_NETWORK,
              CARD_USER ": cannot start passt; check that the package passt is installed and "
                        "that the host has a default route");
    return false;
}

// --- any of them ---------------------------------------------------------------------------------

// For all queues or for none.
static void open_vhosts(struct card_files *files)
{
    unsigned count = 0;
    while (count < files->count &&
           (files->vhosts[count] = open("/dev/vhost-net", O_RDWR | O_CLOEXEC)) >= 0)
        count++;
    for (unsigned i = 0; i < count && count < files->count; i++) {
        close(files->vhosts[i]);
        files->vhosts[i] = -1;
    }
}

bool card_open(struct card_files *files, const struct card_options *card, unsigned guest_mtu,
               struct text *why)
{
    *files = (struct card_files){.mtu = card->mtu};
    if (card->tap != NULL && strcmp(card->tap, CARD_USER) == 0)
        return open_user(files, why);
    bool is_open = card->tap != NULL      ? open_tap(files, card, why)
                   : card->held.count > 0 ? open_held(files, card, why)
                                          : open_on_bridge(files, card, guest_mtu, why);
    if (is_open && card->model == CARD_VIRTIO)
        open_vhosts(files);
    return is_open;
}

void card_close(struct card_files *files)
{
    int error = errno;
    for (unsigned i = 0; i < files->count; i++) {
        close(files->taps[i]);
        if (files->vhosts[i] >= 0)
            close(files->vhosts[i]);
    }
    files->count = 0;
    errno = error;
}

bool card_is_on_tap(const struct card_files *files)
{
    int header_bytes;
    return ioctl(files->taps[0], TUNGETVNETHDRSZ, &header_bytes) == 0;
}

// The kernel refuses a queue that is in the wanted state already.
void card_use_queues(const struct card_files *files, unsigned count)
{
    for (unsigned i = 1; i < files->count; i++) {
        struct ifreq wish = {.ifr_flags = i < count ? IFF_ATTACH_QUEUE : IFF_DETACH_QUEUE};
        ioctl(files->taps[i], TUNSETQUEUE, &wish);
    }
}

// Only for the host's view, so a failure (passt has no carrier) does not matter.
void card_set_carrier(const struct card_files *files, bool is_up)
{
    const int carrier = is_up;
    ioctl(files->taps[0], TUNSETCARRIER, &carrier);
}

bool card_announce(const struct card_files *files, const uint8_t mac[CARD_MAC_BYTES])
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
    return !card_is_on_tap(files) || write(files->taps[0], bytes, sizeof(bytes)) >= 0;
}
