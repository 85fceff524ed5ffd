package statistics

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// sendTelemetry pushes points to a collector of OpenTelemetry.
func sendTelemetry(ctx context.Context, at string, get func(string) string, points []point) error {
	headers, e1 := pairs(get, "otel-headers")
	resource, e2 := pairs(get, "otel-resource-attributes")
	if err := errors.Join(e1, e2); err != nil {
		return err
	}
	header := http.Header{"Content-Type": {"application/json"}}
	for name, value := range headers {
		header.Set(name, value)
	}
	if get("otel-compression") != "none" {
		header.Set("Content-Encoding", "gzip")
	}
	to := url.URL{Scheme: cmp.Or(get("otel-protocol"), "https"), Host: at, Path: cmp.Or(get("otel-path"), "/v1/metrics")}
	return sink{to, get("otel-verify-ssl") != "0", header, positive(get("otel-max-body-size"), 10e6)}.
		write(ctx, points, func(some []point) ([]byte, error) { return telemetry(some, resource) })
}

// pairs reads a setting that is a JSON object of strings, in base64.
func pairs(get func(string) string, key string) (all map[string]string, err error) {
	text, err := base64.StdEncoding.DecodeString(get(key))
	if err == nil && len(text) > 0 {
		err = json.Unmarshal(text, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %s: %w", ServersFile, key, err)
	}
	return all, nil
}

// telemetry writes points as OTLP has them in JSON.
func telemetry(points []point, resource map[string]string) ([]byte, error) {
	type object = map[string]any
	text := func(key, value string) object { return object{"key": key, "value": object{"stringValue": value}} }
	metrics := []object{}
	for _, p := range points {
		attributes := []object{text("object", p.object)}
		for _, t := range p.tags {
			attributes = append(attributes, text(t[0], t[1]))
		}
		for _, v := range p.values {
			metrics = append(metrics, object{"name": "proxmox_" + cmp.Or(p.group, p.object) + "_" + v.name, "gauge": object{"dataPoints": []object{{
				"asDouble": v.value.Number(), "timeUnixNano": strconv.FormatInt(p.time*int64(time.Second), 10), "attributes": attributes}}}})
		}
	}
	about := []object{text("service.name", cmp.Or(resource["service.name"], "proxmox-ve"))}
	for _, key := range slices.Sorted(maps.Keys(resource)) {
		if key != "service.name" {
			about = append(about, text(key, resource[key]))
		}
	}
	return json.Marshal(object{"resourceMetrics": []object{{"resource": object{"attributes": about},
		"scopeMetrics": []object{{"scope": object{"name": "proxmox-ve"}, "metrics": metrics}}}}})
}
