// SPDX-License-Identifier: Apache-2.0
// What other nodes see of a machine that runs, without KVM: pretended_machine DIRECTORY. Its lock
// is held, its console says back what is typed, its control socket knows query-status and quit.
// SIGUSR1: it stands still.
#include <errno.h>
#include <event2/event.h>
#include <json-c/json.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/keeper/console_line.h"
#include "hypervisor/keeper/control_socket.h"
#include "hypervisor/link/far_line.h"
#include "hypervisor/vm/vm.h"

static struct event_base *base;

static int handle(void *context, const struct qmp_request *request, struct json_object **result,
                  const char **why)
{
    (void)context;
    if (strcmp(request->command, "query-status") == 0) {
        *result = json_object_new_object();
        json_object_object_add(*result, "status", json_object_new_string("running"));
        return 0;
    }
    if (strcmp(request->command, "query-commands") == 0) { // by "hold", lunvm knows its release
        *result = json_tokener_parse("[{\"name\": \"hold\"}]");
        return 0;
    }
    *why = "it only pretends";
    return strcmp(request->command, "quit") == 0 ? event_base_loopbreak(base) : -ENOSYS;
}

static void say_back(int console, short what, void *context)
{
    char bytes[4096];
    (void)what;
    (void)context;
    ssize_t count = read(console, bytes, sizeof(bytes));
    CHECK(count > 0 && write(console, bytes, (size_t)count) == count);
}

static void stand_still(int signal)
{
    (void)signal;
    for (;;)
        pause();
}

int main(int argc, char **argv)
{
    static struct vm vm;
    static struct console_line line;
    struct vm_runner runner;
    char folder[VM_RUN_PATH_BYTES], console[VM_RUN_PATH_BYTES], path[VM_RUN_PATH_BYTES];
    struct control_socket *control;
    TEXT(why, PATH_MAX + 300);
    CHECK(argc == 2 && signal(SIGUSR1, stand_still) != SIG_ERR);
    if (!vm_load(&vm, argv[1], &why) || !vm_take(&vm, &why) || !vm_mark_running(&vm, &why)) {
        fprintf(stderr, "%s\n", why.bytes);
        return 1;
    }
    vm_find_runner(&vm, &runner);
    vm_run_path(&vm, "", folder);
    vm_run_path(&vm, "console", console);
    vm_run_path(&vm, "control", path);
    mkdir("/run/lunvm", 0700);
    mkdir(folder, 0700);
    base = event_base_new();
    const struct control_socket_config config = {base, path, handle, NULL, NULL, NULL};
    CHECK(console_line_open(&line, base, console) == 0);
    CHECK(control_socket_open(&config, &control) == 0);
    struct far_lines *far = far_lines_new(runner.group, folder);
    struct event *typed = event_new(base, line.its_end, EV_READ | EV_PERSIST, say_back, NULL);
    CHECK(far != NULL && event_add(typed, NULL) == 0);
    far_lines_serve(far, base, NULL);
    puts("runs");
    fflush(stdout);
    event_base_dispatch(base);
    far_lines_free(far);
    control_socket_close(control);
    console_line_close(&line, console);
    return 0;
}
