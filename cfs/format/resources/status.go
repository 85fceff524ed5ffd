package resources

import "encoding/json"

// StatusFile has the decisions of the HA master. Package agents/ha defines all of it.
const StatusFile = "ha/manager_status"

// A Status is the part of StatusFile that code outside of HA needs.
type Status struct {
	Nodes    map[string]string        `json:"node_status"`
	Services map[string]ServiceStatus `json:"service_status"`
	Disarm   *struct{}                `json:"disarm"`
}

// A ServiceStatus says what the master does with a service. The zero value is that of one which it does not know.
type ServiceStatus struct {
	State  string `json:"state"`
	Node   string `json:"node"`
	Target string `json:"target"`
}

// StayingOn returns those of some services that are on a node and are not leaving it.
func (s Status) StayingOn(node string, sids []string) (staying []string) {
	for _, sid := range sids {
		if service := s.Services[sid]; service.Node == node && (service.Target == "" || service.Target == node) {
			staying = append(staying, sid)
		}
	}
	return staying
}

// ParseStatus reads the text of StatusFile, which is empty until HA is used.
func ParseStatus(text string) (s Status, err error) {
	if text != "" {
		err = json.Unmarshal([]byte(text), &s)
	}
	return s, err
}
