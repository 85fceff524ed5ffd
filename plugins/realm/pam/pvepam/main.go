// Command pvepam checks a user's password and account with PAM.
//
// It is a separate process because PAM modules can do anything to their caller. It opens no session
// and changes no password. The library is loaded at run time, so building needs only a C compiler.
package main

/*
#cgo LDFLAGS: -ldl
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// What pam(3) fixes for all versions of Linux-PAM.
enum { SUCCESS = 0, BUF_ERR = 5, CONV_ERR = 19, PROMPT_ECHO_OFF = 1, ERROR_MSG = 3, TEXT_INFO = 4, RHOST = 4, FAIL_DELAY = 10, DISALLOW_NULL = 1 };
struct message { int style; const char *text; };
struct response { char *text; int unused; };
struct conversation { int (*talk)(int, const struct message **, struct response **, void *); void *password; };

// talk answers each question that is not shown on a screen with the password.
static int talk(int n, const struct message **asked, struct response **answers, void *password) {
	if (n <= 0 || !(*answers = calloc(n, sizeof **answers)))
		return BUF_ERR;
	for (int i = 0; i < n; i++) {
		if (asked[i]->style == PROMPT_ECHO_OFF)
			(*answers)[i].text = strdup(password);
		else if (asked[i]->style != TEXT_INFO && asked[i]->style != ERROR_MSG) {
			while (i--)
				free((*answers)[i].text);
			free(*answers);
			*answers = NULL;
			return CONV_ERR;
		}
	}
	return SUCCESS;
}

// at_once is called instead of a wait after a wrong password, which the agents have.
static void at_once(int result, unsigned usec, void *data) {}

// check returns 0, or what PAM said, whose text it copies. It is below 0 without PAM.
static int check(const char *service, const char *user, const char *password, const char *from, const char *dir, char *why, size_t size) {
	void *lib = dlopen("libpam.so.0", RTLD_NOW | RTLD_GLOBAL), *pam = NULL; // its modules look for it
	if (!lib) {
		snprintf(why, size, "%s", dlerror());
		return -1;
	}
	int (*start)(const char *, const char *, const struct conversation *, const char *, void **) = dlsym(lib, "pam_start_confdir");
	int (*set)(void *, int, const void *) = dlsym(lib, "pam_set_item");
	int (*authenticate)(void *, int) = dlsym(lib, "pam_authenticate");
	int (*account)(void *, int) = dlsym(lib, "pam_acct_mgmt");
	int (*end)(void *, int) = dlsym(lib, "pam_end");
	const char *(*say)(void *, int) = dlsym(lib, "pam_strerror");
	if (!start || !set || !authenticate || !account || !end || !say) {
		snprintf(why, size, "libpam.so.0 is too old");
		return -1;
	}
	struct conversation c = {talk, (void *)password};
	int result = start(service, user, &c, *dir ? dir : NULL, &pam);
	if (result != SUCCESS) {
		snprintf(why, size, "PAM does not start: %d", result);
		return -1;
	}
	set(pam, FAIL_DELAY, at_once);
	if (*from)
		set(pam, RHOST, from);
	result = authenticate(pam, DISALLOW_NULL);
	if (result == SUCCESS)
		result = account(pam, DISALLOW_NULL);
	snprintf(why, size, "%s", say(pam, result));
	end(pam, result);
	return result;
}
*/
import "C"

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"unsafe"
)

// service is the name by which PAM finds its configuration, and Proxmox VE's. Where there is
// none of that name, that of "other" counts.
const service = "proxmox-ve-auth"

// longest is more than any password that PAM takes.
const longest = 4096

func main() {
	if len(os.Args) < 3 || len(os.Args) > 4 {
		fmt.Fprintln(os.Stderr, "pvepam is run by the agents: pvepam USER ADDRESS [DIRECTORY] < PASSWORD")
		os.Exit(2)
	}
	dir := "" // instead of /etc/pam.d
	if len(os.Args) == 4 {
		dir = os.Args[3]
	}
	password, err := io.ReadAll(io.LimitReader(os.Stdin, longest))
	password, _, whole := bytes.Cut(password, []byte{0})
	if err != nil || !whole {
		fmt.Fprintln(os.Stderr, "the password does not end with a zero byte")
		os.Exit(2)
	}
	var why [256]byte
	text := func(s string) *C.char { return C.CString(s) } // until the process ends
	result := C.check(text(service), text(os.Args[1]), text(string(password)), text(os.Args[2]), text(dir), (*C.char)(unsafe.Pointer(&why[0])), C.size_t(len(why)))
	if result == 0 {
		return
	}
	fmt.Fprintln(os.Stderr, C.GoString((*C.char)(unsafe.Pointer(&why[0]))))
	if result < 0 {
		os.Exit(2)
	}
	os.Exit(1)
}
