package images

import "strings"

const provenance = "https://slsa.dev/provenance/v0.2"

// makeAttestation writes the provenance that `docker buildx build --push` adds for a platform, and returns its entry
// in the index.
func (m *maker) makeAttestation(name string, subject Descriptor) (*Descriptor, error) {
	algorithm, hex, _ := strings.Cut(subject.Digest, ":")
	statement, err := m.putJSON("application/vnd.in-toto+json", map[string]any{
		"_type":         "https://in-toto.io/Statement/v0.1",
		"predicateType": provenance,
		"subject":       []any{map[string]any{"name": name, "digest": map[string]string{algorithm: hex}}},
		"predicate":     map[string]any{},
	})
	if err != nil {
		return nil, err
	}
	statement.Annotations = map[string]string{"in-toto.io/predicate-type": provenance}
	manifest := Manifest{SchemaVersion: 2, MediaType: ociManifest, Layers: []Descriptor{*statement}}
	manifest.Config, err = m.putJSON(ociConfig, config{
		Architecture: "unknown", OS: "unknown", Config: map[string]any{},
		RootFS: rootFS{Type: "layers", DiffIDs: []string{statement.Digest}},
	})
	if err != nil {
		return nil, err
	}
	entry, err := m.putJSON(ociManifest, manifest)
	if err != nil {
		return nil, err
	}
	entry.Platform = &Platform{Architecture: "unknown", OS: "unknown"}
	entry.Annotations = map[string]string{
		"vnd.docker.reference.type":   "attestation-manifest",
		"vnd.docker.reference.digest": subject.Digest,
	}
	return entry, nil
}
