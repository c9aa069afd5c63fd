// SPDX-License-Identifier: Apache-2.0
// A machine's control socket: what clients say in whole, in parts, too early, too much, and what
// they are told. Both ends stand in one thread: `turn` lets the socket's side work.
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>
#include <event2/event.h>
#include <json-c/json.h>

#include "base/host/local_socket.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/control_socket.h"

enum { SLOWLY = 5 };

struct world {
    char directory[40], path[60];
    struct event_base *base;
    struct control_socket *control;
    unsigned slow_count;
    struct json_object *abandoned; // the result of a command that has failed
};

static int handle(void *context, const struct qmp_request *request, struct json_object **result,
                  const char **why)
{
    struct world *world = context;
    if (strcmp(request->command, "slow") == 0) {
        world->slow_count++;
        return SLOWLY;
    }
    if (strcmp(request->command, "echo") == 0) {
        *result = json_object_get(request->arguments);
        return 0;
    }
    if (strcmp(request->command, "abandon") == 0)
        *result = json_object_get(world->abandoned);
    *why = "no such thing";
    return -ENOSYS;
}

static int set_up(void **state)
{
    struct world *world = calloc(1, sizeof(*world));
    strcpy(world->directory, "/tmp/control.XXXXXX");
    assert_non_null(mkdtemp(world->directory));
    snprintf(world->path, sizeof(world->path), "%s/socket", world->directory);
    world->base = event_base_new();
    const struct control_socket_config config = {world->base, world->path, handle,
                                                 world,       NULL,        NULL};
    assert_int_equal(control_socket_open(&config, &world->control), 0);
    *state = world;
    return 0;
}

static int tear_down(void **state)
{
    struct world *world = *state;
    control_socket_close(world->control);
    assert_int_equal(access(world->path, F_OK), -1);
    rmdir(world->directory);
    event_base_free(world->base);
    free(world);
    return 0;
}

static void turn(struct world *world)
{
    for (int i = 0; i < 10; i++)
        event_base_loop(world->base, EVLOOP_NONBLOCK);
}

static void say(struct world *world, int client, const char *text)
{
    assert_int_equal(send(client, text, strlen(text), MSG_NOSIGNAL), strlen(text));
    turn(world);
}

// All that has come since; "" if nothing has, "over" if nothing will.
static const char *hear(int client)
{
    static char text[4096];
    ssize_t count = recv(client, text, sizeof(text) - 1, MSG_DONTWAIT);
    text[count > 0 ? count : 0] = '\0';
    return count == 0 || (count < 0 && errno == ECONNRESET) ? "over" : text;
}

static int greeted(struct world *world)
{
    int client = local_socket_connect(world->path);
    assert_true(client >= 0);
    turn(world);
    assert_non_null(strstr(hear(client), "{\"QMP\":{\"version\":{\"qemu\":{"));
    return client;
}

static int ready(struct world *world)
{
    int client = greeted(world);
    say(world, client, "{\"execute\": \"qmp_capabilities\"}");
    assert_string_equal(hear(client), "{\"return\":{}}\r\n");
    return client;
}

static void test_capabilities_come_first(void **state)
{
    int client = greeted(*state);
    say(*state, client, "{\"execute\": \"echo\", \"id\": 3}\r\n");
    assert_string_equal(
        hear(client), "{\"error\":{\"class\":\"CommandNotFound\",\"desc\":\"send qmp_capabilities "
                      "before any other command\",\"code\":2119},\"id\":3}\r\n");
    close(client);
}

static void test_result_of_a_failed_command_is_released(void **state)
{
    struct world *world = *state;
    int client = ready(world);
    world->abandoned = json_object_new_object();
    say(world, client, "{\"execute\": \"abandon\"}");
    assert_non_null(strstr(hear(client), "no such thing"));
    assert_int_equal(json_object_put(world->abandoned), 1);
    close(client);
}

static void test_requests_come_in_parts_and_together(void **state)
{
    int client = ready(*state);
    say(*state, client, "{\"execute\": \"ec");
    assert_string_equal(hear(client), "");
    say(*state, client,
        "ho\", \"arguments\": {\"a\": [1]}, \"id\": \"x\"}{\"execute\":\"none\"} {\"execute\":1}");
    assert_string_equal(
        hear(client),
        "{\"return\":{\"a\":[1]},\"id\":\"x\"}\r\n"
        "{\"error\":{\"class\":\"CommandNotFound\",\"desc\":\"no such thing\",\"code\":2119}}\r\n"
        "{\"error\":{\"class\":\"GenericError\",\"desc\":\"a request must name a command in "
        "\\\"execute\\\"\",\"code\":2119}}\r\n");
    say(*state, client, "{\"execute\": \"echo\", \"argument\": {}}");
    assert_non_null(strstr(hear(client), "only the members"));
    close(client);
}

// Others are served meanwhile, and the next request of this client is not.
static void test_a_slow_request_keeps_its_client_waiting(void **state)
{
    struct world *world = *state;
    int client = ready(world), other = ready(world);
    say(world, client, "{\"execute\": \"slow\", \"id\": 1} {\"execute\": \"slow\", \"id\": 2}");
    say(world, other, "{\"execute\": \"echo\"}");
    assert_string_equal(hear(other), "{\"return\":{}}\r\n");
    assert_int_equal(world->slow_count, 1);
    control_socket_settle(world->control, SLOWLY + 1);
    assert_string_equal(hear(client), "");
    control_socket_settle(world->control, SLOWLY);
    assert_string_equal(hear(client), "{\"return\":{},\"id\":1}\r\n");
    assert_int_equal(world->slow_count, 2);
    control_socket_fail(world->control, 0, CODE_VM_OFF, "it is over");
    assert_string_equal(hear(client), "{\"error\":{\"class\":\"GenericError\",\"desc\":\"it is "
                                      "over\",\"code\":2103},\"id\":2}\r\n");
    close(client);
    close(other);
}

static void test_events_are_for_those_who_are_ready(void **state)
{
    struct world *world = *state;
    int client = ready(world), early = greeted(world);
    control_socket_announce(world->control, "STOP", NULL);
    assert_int_equal(strncmp(hear(client), "{\"event\":\"STOP\",\"timestamp\":{\"seconds\":", 39),
                     0);
    assert_string_equal(hear(early), "");
    close(client);
    close(early);
}

static void test_what_is_no_request_ends_the_talk(void **state)
{
    struct world *world = *state;
    static char endless[QMP_REQUEST_BYTES_MAX + 1];
    int client = ready(world);
    say(world, client, "GET / HTTP/1.1\r\n");
    assert_non_null(strstr(hear(client), "invalid JSON"));
    assert_string_equal(hear(client), "over");
    close(client);
    client = ready(world);
    memset(endless, '[', sizeof(endless) - 1);
    say(world, client, endless); // deeper than allowed
    assert_non_null(strstr(hear(client), "invalid JSON"));
    close(client);
    client = ready(world);
    memset(endless, 'a', sizeof(endless) - 1);
    endless[0] = '"';
    say(world, client, endless);
    assert_non_null(strstr(hear(client), "the request is too long"));
    assert_string_equal(hear(client), "over");
    close(client);
}

// Nobody waits for a client that does not read.
static void test_who_does_not_listen_has_to_go(void **state)
{
    struct world *world = *state;
    static char taken[1 << 20];
    int client = ready(world), other = ready(world);
    ssize_t got = 1;
    for (int i = 0; i < 100000; i++) {
        control_socket_announce(world->control, "RESET", NULL);
        assert_string_not_equal(hear(other), "over");
    }
    turn(world);
    while (got > 0)
        got = recv(client, taken, sizeof(taken), MSG_DONTWAIT);
    assert_int_equal(got, 0);
    close(client);
    close(other);
}

static void test_there_is_room_for_some(void **state)
{
    struct world *world = *state;
    int clients[CONTROL_SOCKET_CLIENTS_MAX];
    for (int i = 0; i < CONTROL_SOCKET_CLIENTS_MAX; i++)
        clients[i] = ready(world);
    int over = local_socket_connect(world->path);
    turn(world);
    assert_string_equal(hear(over), "over");
    close(over);
    for (int i = 0; i < CONTROL_SOCKET_CLIENTS_MAX; i++)
        close(clients[i]);
    turn(world);
    close(ready(world));
}

int main(void)
{
#define TEST(function) cmocka_unit_test_setup_teardown(function, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_capabilities_come_first),
        TEST(test_result_of_a_failed_command_is_released),
        TEST(test_requests_come_in_parts_and_together),
        TEST(test_a_slow_request_keeps_its_client_waiting),
        TEST(test_events_are_for_those_who_are_ready),
        TEST(test_what_is_no_request_ends_the_talk),
        TEST(test_who_does_not_listen_has_to_go),
        TEST(test_there_is_room_for_some),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
