// SPDX-License-Identifier: Apache-2.0
// A VNC viewer for scripts, on libvncclient: vnc_client SOCKET|PORT [PASSWORD]
// It answers each line of standard input with "ok", or ends:
//
//   see WIDTH HEIGHT X Y RRGGBB    waits until the screen has that size and that pixel
//   keysym HEX 1|0                 presses or releases
//   key HEX 1|0                    the same as an extended key event
//   pointer X Y BUTTONS
#include <rfb/rfbclient.h>
#include <stdbool.h>
#include <sys/socket.h>
#include <time.h>

enum { TIMEOUT_S = 60, NUMBERS_MAX = 5 };

static const char *password = "";

static char *give_password(rfbClient *client)
{
    (void)client;
    return strdup(password);
}

static bool shows(const rfbClient *client, const long numbers[NUMBERS_MAX])
{
    if (client->width != numbers[0] || client->height != numbers[1])
        return false;
    const uint8_t *pixel = client->frameBuffer + 4 * (numbers[3] * client->width + numbers[2]);
    return (pixel[0] << 16 | pixel[1] << 8 | pixel[2]) == numbers[4];
}

static bool see(rfbClient *client, const long numbers[NUMBERS_MAX])
{
    for (time_t end = time(NULL) + TIMEOUT_S; !shows(client, numbers);) {
        int count = client->buffered > 0 ? 1 : WaitForMessage(client, 100000);
        if (count < 0 || (count > 0 && !HandleRFBServerMessage(client)) || time(NULL) > end)
            return false;
    }
    return true;
}

static bool follow(rfbClient *client, char *line)
{
    long numbers[NUMBERS_MAX] = {0};
    const char *word = strsep(&line, " ");
    bool is_key = strncmp(word, "key", 3) == 0;
    for (unsigned i = 0; i < NUMBERS_MAX && line != NULL; i++)
        numbers[i] = strtol(strsep(&line, " "), NULL, is_key || i == 4 ? 16 : 10);
    if (strcmp(word, "keysym") == 0)
        return SendKeyEvent(client, numbers[0], numbers[1] != 0);
    if (strcmp(word, "key") == 0)
        return SendExtendedKeyEvent(client, 0, numbers[0], numbers[1] != 0);
    if (strcmp(word, "pointer") == 0)
        return SendPointerEvent(client, numbers[0], numbers[1], numbers[2]);
    return strcmp(word, "see") == 0 && see(client, numbers);
}

int main(int argc, char **argv)
{
    char line[4096];
    if (argc < 2)
        return 2;
    rfbEnableClientLogging = FALSE;
    rfbClient *client = rfbGetClient(8, 3, 4);
    password = argc > 2 ? argv[2] : "";
    client->serverHost = strdup(argv[1][0] == '/' ? argv[1] : "127.0.0.1");
    client->serverPort = (int)strtol(argv[1], NULL, 10);
    client->GetPassword = give_password;
    client->canHandleNewFBSize = TRUE;
    client->appData.enableJPEG = FALSE;
    client->appData.useRemoteCursor = TRUE;
    if (!rfbInitClient(client, NULL, NULL))
        _exit(1);
    while (fgets(line, sizeof(line), stdin) != NULL) {
        if (!follow(client, line))
            _exit(1);
        puts("ok");
        fflush(stdout);
    }
    // The server ends when it has read all events. It would drop them if it could not write.
    shutdown(client->sock, SHUT_WR);
    while (WaitForMessage(client, 1000000 * TIMEOUT_S) > 0 &&
           read(client->sock, line, sizeof(line)) > 0)
        continue;
    _exit(0); // the library frees only a part of a client
}
