package user

import "encoding/json"

// Export returns all that the file says about a user as JSON, or "" if there is nothing.
func (f Factors) Export(name string) string {
	if f.users[name] == nil {
		return ""
	}
	content, _ := json.Marshal(f.users[name]) // which was JSON before
	return string(content)
}

// Import gives a user what Export has returned.
func (f Factors) Import(name, exported string) error {
	var all map[string]json.RawMessage
	if err := json.Unmarshal([]byte(exported), &all); err != nil {
		return err
	}
	f.users[name] = all
	return nil
}
