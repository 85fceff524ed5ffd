package main

// librados is loaded at run time, so that building needs no Ceph and one package fits nodes with and
// without it. The signatures are those of rados/librados.h, whose ABI is stable.

/*
#cgo LDFLAGS: -ldl
#include <dlfcn.h>
#include <stdint.h>
#include <stdlib.h>

static int (*create2)(void **, const char *, const char *, uint64_t);
static int (*conf_read_file)(void *, const char *);
static int (*conf_set)(void *, const char *, const char *);
static int (*connect_cluster)(void *);
static int (*mon_command)(void *, const char **, size_t, const char *, size_t, char **, size_t *, char **, size_t *);
static void (*buffer_free)(char *);

static const char *load(void) {
	void *lib = dlopen("librados.so.2", RTLD_LAZY | RTLD_GLOBAL);
	if (lib && (create2 = dlsym(lib, "rados_create2")) &&
	    (conf_read_file = dlsym(lib, "rados_conf_read_file")) &&
	    (conf_set = dlsym(lib, "rados_conf_set")) &&
	    (connect_cluster = dlsym(lib, "rados_connect")) &&
	    (mon_command = dlsym(lib, "rados_mon_command")) &&
	    (buffer_free = dlsym(lib, "rados_buffer_free")))
		return NULL;
	return dlerror();
}

static int create(void **cluster, const char *name) { return create2(cluster, "ceph", name, 0); }
static int read_conf(void *cluster, const char *path) { return conf_read_file(cluster, path); }
static int set_option(void *cluster, const char *key, const char *value) { return conf_set(cluster, key, value); }
static int open_session(void *cluster) { return connect_cluster(cluster); }
static void free_buffer(char *buffer) { buffer_free(buffer); }
static int command(void *cluster, const char *json, const char *in, size_t inlen, char **out, size_t *outlen, char **message, size_t *messagelen) {
	return mon_command(cluster, &json, 1, in, inlen, out, outlen, message, messagelen);
}
*/
import "C"

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"unsafe"

	"etcpve/agents/ceph/client"
)

func loadLibrary() error {
	runtime.LockOSThread() // dlerror's text belongs to the thread
	defer runtime.UnlockOSThread()
	if reason := C.load(); reason != nil {
		return errors.New(C.GoString(reason))
	}
	return nil
}

type cluster struct{ handle unsafe.Pointer }

// connect opens a session. Its few C strings live as long as the process.
func connect(name, conf, keyring string) (cluster, error) {
	var c cluster
	if code := C.create(&c.handle, C.CString(name)); code < 0 {
		return c, fmt.Errorf("client %s: %w", name, syscall.Errno(-code))
	}
	if code := C.read_conf(c.handle, C.CString(conf)); code < 0 {
		return c, fmt.Errorf("read %s: %w", conf, syscall.Errno(-code))
	}
	// The caller times commands out. The limits here only end a process whose caller has died.
	options := map[string]string{"client_mount_timeout": "60", "rados_mon_op_timeout": "600", "log_file": "", "admin_socket": ""}
	if keyring != "" {
		options["keyring"] = keyring
	}
	for key, value := range options {
		if code := C.set_option(c.handle, C.CString(key), C.CString(value)); code < 0 {
			return c, fmt.Errorf("set %s: %w", key, syscall.Errno(-code))
		}
	}
	switch errno := syscall.Errno(-C.open_session(c.handle)); errno {
	case 0:
		return c, nil
	case syscall.EACCES, syscall.EPERM:
		return c, client.ErrKeyRefused
	default:
		return c, fmt.Errorf("connect to the monitors of %s as %s: %w", conf, name, errno)
	}
}

func (c cluster) run(request client.Request) client.Response {
	command, input := C.CString(request.Command), C.CBytes(request.Input)
	defer C.free(unsafe.Pointer(command))
	defer C.free(input)
	var output, message *C.char
	var outputLen, messageLen C.size_t
	code := C.command(c.handle, command, (*C.char)(input), C.size_t(len(request.Input)), &output, &outputLen, &message, &messageLen)
	defer C.free_buffer(output)
	defer C.free_buffer(message)
	return client.Response{
		ID: request.ID, Errno: max(0, -int(code)),
		Message: strings.TrimSpace(C.GoStringN(message, C.int(messageLen))),
		Output:  C.GoBytes(unsafe.Pointer(output), C.int(outputLen)),
	}
}
