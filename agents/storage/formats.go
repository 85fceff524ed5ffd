package storage

import "slices"

// A Formatter is a type of storage whose volumes can have other formats than raw.
type Formatter interface {
	// Formats returns the formats that new volumes can have, sorted.
	Formats(c *Config) []string
}

// Formats returns the formats that new volumes on a storage can have, and the one they get by default.
func (c Catalog) Formats(s *Config) (supported []string, standard string) {
	supported, standard = []string{"raw"}, "raw"
	if f, ok := c.Plugins[s.Type].(Formatter); ok {
		supported = f.Formats(s)
	}
	if format := s.Value("format"); slices.Contains(supported, format) {
		standard = format
	}
	return supported, standard
}
