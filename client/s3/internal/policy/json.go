package policy

import (
	"bytes"
	"encoding/json"
	"strings"
)

// list is a JSON array that also accepts a single element without the brackets.
type list[T any] []T

func (l *list[T]) UnmarshalJSON(text []byte) error {
	if text[0] == '[' || string(text) == "null" {
		return decode(text, (*[]T)(l))
	}
	*l = make([]T, 1)
	return decode(text, &(*l)[0])
}

func decode(text []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	return decoder.Decode(into)
}

// checkRepeats reads one JSON value, which must be valid, and fails if an object in it has two members with the same
// name, ignoring case. Decoding would silently drop the first of them.
func checkRepeats(decoder *json.Decoder) error {
	decoder.UseNumber()
	first, _ := decoder.Token()
	if first != json.Delim('{') && first != json.Delim('[') {
		return nil
	}
	seen := map[string]bool{}
	for decoder.More() {
		if first == json.Delim('{') {
			token, _ := decoder.Token()
			name, _ := token.(string)
			if seen[strings.ToLower(name)] {
				return malformed("The policy has %q twice in one element", name)
			}
			seen[strings.ToLower(name)] = true
		}
		if err := checkRepeats(decoder); err != nil {
			return err
		}
	}
	_, err := decoder.Token()
	return err
}
