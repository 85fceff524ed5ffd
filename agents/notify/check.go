package notify

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"etcpve/agents/kit/method"
	"etcpve/agents/kit/notification"
	"etcpve/cfs/format/schema"
)

var severities = []string{"info", "notice", "warning", "error", "unknown"}

// checkParameters refuses values that would otherwise fail only when a notification is due.
func checkParameters(c *method.Call) error {
	wrong := map[string]string{}
	for key := range c.Values {
		for _, value := range c.Parts(key) {
			if err := checkValue(key, value); err != nil && value != "" {
				wrong[key] = err.Error()
			}
		}
	}
	if len(wrong) > 0 {
		return method.BadParameter(wrong)
	}
	return nil
}

func checkValue(key, value string) (err error) {
	switch key {
	case "match-field":
		_, err = field(value, notification.Event{})
	case "match-calendar":
		_, err = during(value, time.Time{})
	case "match-severity":
		for _, severity := range schema.SplitList(value) {
			if !slices.Contains(severities, severity) {
				return fmt.Errorf("unknown severity '%s': expected one of %s", severity, strings.Join(severities, ", "))
			}
		}
	case "header", "secret":
		if name, _, err := pair(value); err != nil || name == "" {
			return errors.New("expected name=NAME,value=BASE64")
		}
	case "body":
		if _, err := base64.StdEncoding.DecodeString(value); err != nil {
			return errors.New("expected base64-encoded text")
		}
	}
	return err
}
