package notify

import (
	"encoding/base64"
	"errors"
	"strings"

	"etcpve/agents/kit/method"
	"etcpve/cfs/format/matcher"
)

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

func checkValue(key, value string) error {
	switch key {
	case "match-calendar", "match-field", "match-severity":
		return matcher.CheckSimple(key, value)
	case "header", "secret":
		if name, _, err := pair(value); err != nil || name == "" {
			return errors.New("expected name=NAME,value=BASE64")
		}
	case "url":
		hasScheme := strings.HasPrefix(strings.ToLower(value), "http://") || strings.HasPrefix(strings.ToLower(value), "https://")
		if !hasScheme && !strings.HasPrefix(value, "{{") {
			return errors.New("the URL must begin with http:// or https://")
		}
	case "body":
		if _, err := base64.StdEncoding.DecodeString(value); err != nil {
			return errors.New("expected base64-encoded text")
		}
	}
	return nil
}
