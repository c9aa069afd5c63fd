// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/lazy_load.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/userfaultfd.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/pidfd.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/engine/channel/orders.h"
#include "hypervisor/vm/log/vm_log.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES, MS_NS = 1000000 };

struct lazy_load {
    struct lazy_load_config config;
    uint64_t address, page_count;
    int faults, process;
    int complete; // an eventfd that is never read
    sem_t ended;  // its thread, which is detached: it is over long before anybody asks
    bool has_thread;
    bool is_unmapped; // its process is ending by itself: a kill would make a failure of a reset
    struct section_stream from;
    struct state_index index;
    // For each page its section, as 1 + the number of that one's first run. 0: it has nothing to
    // wait for.
    uint32_t *sections;
    uint32_t section; // that is being read
    struct text why;
    char why_bytes[PATH_MAX + 300];
};

// --- sections ------------------------------------------------------------------------------------

// Its pages are its own from now on; or, if it `is_read`, those that still are are nobody's.
// Returns the next one.
static uint32_t mark(struct lazy_load *load, uint32_t section, bool is_read)
{
    const struct state_run *runs = load->index.runs;
    uint32_t i = section - 1;
    for (;
         i < load->index.count && le64_get(runs[i].section) == le64_get(runs[section - 1].section);
         i++) {
        uint32_t *pages = load->sections + le64_get(runs[i].first_page);
        for (uint64_t j = 0; j < le64_get(runs[i].page_count); j++) {
            if (!is_read || pages[j] == section)
                pages[j] = is_read ? 0 : section;
        }
    }
    return i + 1;
}

static bool place(struct lazy_load *load, unsigned long request, void *argument)
{
    bool is_done = ioctl(load->faults, request, argument) == 0;
    load->is_unmapped = !is_done && (errno == ENOENT || errno == ESRCH);
    return is_done;
}

static bool put_page(void *context, uint64_t page, const void *bytes)
{
    struct lazy_load *load = context;
    struct uffdio_copy copy = {
        .dst = load->address + page * PAGE, .src = (uintptr_t)bytes, .len = PAGE};
    return bytes == NULL || load->sections[page] != load->section ||
           place(load, UFFDIO_COPY, &copy);
}

static bool read_section_of(struct lazy_load *load, uint64_t page)
{
    load->section = load->sections[page];
    if (load->section == 0)
        return true;
    bool is_read =
        state_file_seek(&load->from, load->index.runs[load->section - 1].section) &&
        section_expect(&load->from, "pages") &&
        pages_unpack(&load->from, &(struct page_store){load->page_count, put_page, load});
    mark(load, load->section, true);
    return is_read;
}

// --- the thread ----------------------------------------------------------------------------------

static bool fail(struct lazy_load *load)
{
    return section_stream_fail(&load->from, "cannot load the guest's memory: %s", strerror(errno));
}

// What is missing after its section was zeroes, or has been given back since.
static bool serve_fault(struct lazy_load *load)
{
    struct uffd_msg fault;
    if (read(load->faults, &fault, sizeof(fault)) != sizeof(fault))
        return errno == EAGAIN || fail(load);
    uint64_t page = (fault.arg.pagefault.address - load->address) / PAGE;
    struct uffdio_zeropage zeroes = {.range = {load->address + page * PAGE, PAGE}};
    errno = EFAULT;
    return (page < load->page_count && read_section_of(load, page) &&
            (place(load, UFFDIO_ZEROPAGE, &zeroes) || errno == EEXIST)) ||
           fail(load);
}

static bool read_all(struct lazy_load *load)
{
    uint64_t due_ms = 0, bytes_per_s = load->config.bytes_per_s;
    for (uint64_t page = 0; page < load->page_count; page++) {
        while (load->sections[page] != 0) {
            struct pollfd files[] = {{load->faults, POLLIN, 0}, {load->process, POLLIN, 0}};
            uint64_t now_ms = clock_now_ns(CLOCK_MONOTONIC) / MS_NS;
            int news = poll(files, 2, due_ms > now_ms ? (int)(due_ms - now_ms) : 0);
            if (files[1].revents != 0 ||
                !(news != 0 ? serve_fault(load) : read_section_of(load, page)))
                return false;
            if (news == 0 && bytes_per_s > 0)
                due_ms =
                    (due_ms > now_ms ? due_ms : now_ms) + 1000 * load->from.length / bytes_per_s;
        }
    }
    struct uffdio_range all = {load->address, load->page_count * PAGE};
    return ioctl(load->faults, UFFDIO_UNREGISTER, &all) == 0; // of a whole mapping: else it is gone
}

static void close_state(struct lazy_load *load)
{
    section_stream_close(&load->from);
    free(load->index.runs);
    free(load->sections);
}

static void *run(void *context)
{
    struct lazy_load *load = context;
    if (read_all(load)) {
        message_send(load->config.channel, &(struct message){ORDER_COMPLETE, 0, 0});
        eventfd_write(load->complete, 1);
        vm_log("all of the guest's memory is loaded");
    } else if (load->why.length > 0 && !load->is_unmapped) {
        vm_log("%s; stopping the VM as in a power failure", load->why.bytes);
        pidfd_send_signal(load->process, SIGKILL, NULL, 0);
    }
    close_state(load);
    sem_post(&load->ended);
    return NULL;
}

// --- life ----------------------------------------------------------------------------------------

static bool start(struct lazy_load *load)
{
    pthread_t thread;
    sem_init(&load->ended, 0, 0);
    if (!state_file_open(&load->from, load->config.path, &load->why) ||
        !state_index_get(&load->index, &load->config.places, load->page_count, &load->from))
        return false;
    load->sections = memory_new(load->page_count * sizeof(*load->sections));
    for (uint32_t section = 1; section <= load->index.count;)
        section = mark(load, section, false);
    load->has_thread = load->faults >= 0 && load->process >= 0 && load->complete >= 0 &&
                       pthread_create(&thread, NULL, run, load) == 0;
    if (load->has_thread)
        pthread_detach(thread);
    return load->has_thread ||
           section_stream_fail(
               &load->from,
               "cannot load the guest's memory: this host is out of threads or file descriptors");
}

struct lazy_load *lazy_load_start(const struct lazy_load_config *config,
                                  const struct remote_ram *ram, struct text *why)
{
    struct lazy_load *load = memory_new(sizeof(*load));
    *load = (struct lazy_load){
        .config = *config,
        .address = ram->address,
        .page_count = ram->length / PAGE,
        .faults = fcntl(ram->faults, F_DUPFD_CLOEXEC, 0),
        .process = pidfd_open(ram->process, 0),
        .complete = eventfd(0, EFD_CLOEXEC),
    };
    text_init(&load->why, load->why_bytes, sizeof(load->why_bytes));
    if (start(load))
        return load;
    text_fail(why, load->why.code, "%s", load->why.bytes);
    close_state(load);
    lazy_load_free(load);
    return NULL;
}

void lazy_load_wait(const struct lazy_load *load)
{
    while (load != NULL && poll(&(struct pollfd){load->complete, POLLIN, 0}, 1, -1) != 1)
        continue;
}

void lazy_load_free(struct lazy_load *load)
{
    if (load == NULL)
        return;
    if (load->has_thread)
        TEMP_FAILURE_RETRY(sem_wait(&load->ended));
    sem_destroy(&load->ended);
    close(load->faults);
    close(load->process);
    close(load->complete);
    free(load);
}
