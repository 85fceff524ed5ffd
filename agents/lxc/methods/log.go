package methods

import (
	"context"
	"errors"
	"os"
	"strings"

	guests "etcpve/agents/guest/methods"
	"etcpve/agents/kit/method"
	"etcpve/agents/lxc/record"
)

// maxLog is how many bytes of the end of a container's output the API returns.
const maxLog = 64 << 10

// logMethod reads the files in dir. They have what the console has shown, so they need its privilege.
func logMethod(d guests.Domain, dir string) method.Method {
	return method.Method{At: "GET" + extension + "/log", Text: "Show the end of an application container's output. A system container has none.",
		OnNode: true, Needs: method.On("/vms/{vmid}", "VM.Console"), Do: d.About(func(_ context.Context, a *guests.Asked) (any, error) {
			return readLog(record.Printed(dir, a.Guest.VMID))
		})}
}

func readLog(file string) (string, error) {
	output, err := os.ReadFile(file) // liblxc limits its size
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	return strings.ToValidUTF8(string(output[max(0, len(output)-maxLog):]), "\uFFFD"), err
}
