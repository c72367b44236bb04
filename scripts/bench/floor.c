/* The least work that moves a blob between two nodes and on to a client: the baseline of section `lan`.

     floor send PORT FOLDER                 answers GET /v2/NAME/KIND/sha256:DIGEST with the file FOLDER/KIND/DIGEST, in
                                            ChaCha20-Poly1305 frames
     floor receive PORT SENDER_PORT FOLDER  answers the same request with the sender's blob, which it decrypts, hashes once
                                            and stores durably; the last bytes wait until the digest is checked

   Both listen on loopback and have a thread for each connection. There is no handshake, and the key is a constant. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

/* One system call moves a batch of frames, which still fits in the processor's cache. */
enum { FRAME = 32 << 10, TAG = 16, FRAMES_PER_BATCH = 8, BATCH = FRAME * FRAMES_PER_BATCH };

static const unsigned char key[32];
static _Thread_local unsigned char plain[BATCH], sealed[BATCH + TAG * FRAMES_PER_BATCH];
/* `sender_port` is null in the sender. */
static const char *folder_path, *sender_port;

static void require(int condition, const char *what) {
    if (!condition) err(1, "%s", what);
}

static size_t smaller(size_t a, size_t b) { return a < b ? a : b; }

static size_t sealed_size(size_t count) { return count + (count + FRAME - 1) / FRAME * TAG; }

static void write_all(int file, const void *bytes, size_t count) {
    for (size_t done = 0; done < count;) {
        ssize_t written = write(file, (const char *)bytes + done, count - done);
        require(written > 0, "write");
        done += written;
    }
}

static struct sockaddr_in loopback(const char *port) {
    return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(atoi(port)), .sin_addr = {htonl(INADDR_LOOPBACK)}};
}

/* Encrypts `count` bytes from `plain` to `sealed`, or decrypts them back. `offset` is their place in the blob. */
static void crypt_batch(EVP_CIPHER_CTX *cipher, int encrypts, uint64_t offset, size_t count) {
    for (size_t at = 0; at < count; at += FRAME) {
        int size = smaller(FRAME, count - at), length;
        unsigned char *frame = sealed + sealed_size(at), *tag = frame + size, nonce[12] = {0};
        uint64_t position = offset + at;
        memcpy(nonce, &position, sizeof position);
        int ok = EVP_CipherInit_ex(cipher, NULL, NULL, key, nonce, encrypts);
        if (encrypts) {
            ok = ok && EVP_CipherUpdate(cipher, frame, &length, plain + at, size) && EVP_CipherFinal_ex(cipher, tag, &length) &&
                 EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, TAG, tag);
        } else {
            ok = ok && EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, TAG, tag) &&
                 EVP_CipherUpdate(cipher, plain + at, &length, frame, size) && EVP_CipherFinal_ex(cipher, tag, &length);
        }
        if (!ok) errx(1, "the cipher failed at byte %" PRIu64, position);
    }
}

static void send_blob(EVP_CIPHER_CTX *cipher, int peer, const char *kind, const char *digest) {
    struct stat status;
    char path[4096];
    snprintf(path, sizeof path, "%s/%s/%s", folder_path, kind, digest);
    int file = open(path, O_RDONLY);
    require(file >= 0 && fstat(file, &status) == 0, path);
    uint64_t size = status.st_size;
    write_all(peer, &size, sizeof size);
    for (uint64_t offset = 0; offset < size; offset += BATCH) {
        size_t count = smaller(BATCH, size - offset);
        require(read(file, plain, count) == (ssize_t)count, "read");
        crypt_batch(cipher, 1, offset, count);
        write_all(peer, sealed, sealed_size(count));
    }
    close(file);
}

static void serve_up_to(int client, int file, off_t *served, off_t end) {
    while (*served < end) require(sendfile(client, file, served, end - *served) > 0, "sendfile");
}

static void check_digest(EVP_MD_CTX *hash, const char *expected) {
    unsigned char digest[32];
    char text[2 * sizeof digest + 1];
    require(EVP_DigestFinal_ex(hash, digest, NULL), "SHA-256");
    for (size_t at = 0; at < sizeof digest; at++) sprintf(text + 2 * at, "%02x", digest[at]);
    if (strcmp(expected, text) != 0) errx(1, "the blob has another digest, %s", text);
}

static void receive_blob(EVP_CIPHER_CTX *cipher, int client, const char *request, const char *digest) {
    struct sockaddr_in address = loopback(sender_port);
    int peer = socket(AF_INET, SOCK_STREAM, 0), folder = open(folder_path, O_RDONLY | O_DIRECTORY);
    char partial[80];
    snprintf(partial, sizeof partial, "%s.partial", digest);
    int file = openat(folder, partial, O_RDWR | O_CREAT | O_TRUNC, 0600);
    require(file >= 0, folder_path);
    uint64_t size;
    require(connect(peer, (struct sockaddr *)&address, sizeof address) == 0, "connect");
    write_all(peer, request, strlen(request));
    require(recv(peer, &size, sizeof size, MSG_WAITALL) == sizeof size, "recv");
    dprintf(client, "HTTP/1.1 200 OK\r\nContent-Length: %" PRIu64 "\r\nConnection: close\r\n\r\n", size);
    EVP_MD_CTX *hash = EVP_MD_CTX_new();
    require(hash && EVP_DigestInit_ex(hash, EVP_sha256(), NULL), "SHA-256");
    off_t served = 0;
    for (uint64_t offset = 0; offset < size; offset += BATCH) {
        size_t count = smaller(BATCH, size - offset);
        serve_up_to(client, file, &served, offset);
        require(recv(peer, sealed, sealed_size(count), MSG_WAITALL) == (ssize_t)sealed_size(count), "recv");
        crypt_batch(cipher, 0, offset, count);
        require(EVP_DigestUpdate(hash, plain, count), "SHA-256");
        write_all(file, plain, count);
    }
    check_digest(hash, digest);
    serve_up_to(client, file, &served, size);
    require(fdatasync(file) == 0 && renameat(folder, partial, folder, digest) == 0 && fsync(folder) == 0, "store");
    EVP_MD_CTX_free(hash);
    close(file);
    close(folder);
    close(peer);
}

static void *serve(void *argument) {
    int connection = (intptr_t)argument;
    char request[4096] = {0}, kind[16], digest[65];
    /* A connection without a request only checks that the port is open. */
    if (read(connection, request, sizeof request - 1) > 0) {
        if (sscanf(request, "GET /v2/%*[a-z]/%15[a-z]/sha256:%64[0-9a-f]", kind, digest) != 2) errx(1, "unknown request");
        EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
        require(cipher && EVP_CipherInit_ex(cipher, EVP_chacha20_poly1305(), NULL, NULL, NULL, !sender_port), "ChaCha20-Poly1305");
        if (sender_port) {
            receive_blob(cipher, connection, request, digest);
        } else {
            send_blob(cipher, connection, kind, digest);
        }
        EVP_CIPHER_CTX_free(cipher);
    }
    close(connection);
    return NULL;
}

int main(int count, char **words) {
    int sends = count == 4 && strcmp(words[1], "send") == 0;
    if (!sends && !(count == 5 && strcmp(words[1], "receive") == 0)) {
        errx(2, "usage: floor send PORT FOLDER | floor receive PORT SENDER_PORT FOLDER");
    }
    folder_path = words[count - 1];
    sender_port = sends ? NULL : words[3];
    struct sockaddr_in address = loopback(words[2]);
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    require(setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0, "setsockopt");
    require(bind(listener, (struct sockaddr *)&address, sizeof address) == 0 && listen(listener, 8) == 0, "listen");
    for (;;) {
        pthread_t thread;
        intptr_t connection = accept(listener, NULL, NULL);
        require(connection >= 0, "accept");
        require(pthread_create(&thread, NULL, serve, (void *)connection) == 0 && pthread_detach(thread) == 0, "thread");
    }
}
