package lifecycle

import (
	"encoding/xml"
	"slices"
	"strings"
)

// element is a generic XML element. Decoding into typed structs would silently skip a misspelt filter, and the
// lifecycle rule would then match every object.
type element struct {
	XMLName  xml.Name
	Text     string     `xml:",chardata"`
	Children []*element `xml:",any"`
}

const rootName, namespace = "LifecycleConfiguration", "http://s3.amazonaws.com/doc/2006-03-01/"

// schema maps an element's name to the children that it may have. A child marked with * may be repeated. Elements
// without an entry hold only text.
var schema = map[string]string{
	rootName: "Rule*",
	"Rule": "ID Status Prefix Filter Expiration AbortIncompleteMultipartUpload NoncurrentVersionExpiration " +
		"Transition* NoncurrentVersionTransition*",
	"Filter":                         "Prefix Tag ObjectSizeGreaterThan ObjectSizeLessThan And",
	"And":                            "Prefix Tag* ObjectSizeGreaterThan ObjectSizeLessThan",
	"Tag":                            "Key Value",
	"Expiration":                     "Days Date ExpiredObjectDeleteMarker",
	"AbortIncompleteMultipartUpload": "DaysAfterInitiation",
	"NoncurrentVersionExpiration":    "NoncurrentDays NewerNoncurrentVersions",
	"Transition":                     "Days Date StorageClass",
	"NoncurrentVersionTransition":    "NoncurrentDays NewerNoncurrentVersions StorageClass",
}

// normalize drops namespaces and indentation, and tells whether the element fits the schema.
func (e *element) normalize() bool {
	e.XMLName.Space = ""
	allowed := strings.Fields(schema[e.XMLName.Local])
	if len(allowed) > 0 {
		if e.Text = strings.TrimSpace(e.Text); e.Text != "" {
			return false
		}
	}
	for _, child := range e.Children {
		name := child.XMLName.Local
		if !slices.Contains(allowed, name+"*") && (!slices.Contains(allowed, name) || e.child(name) != child) || !child.normalize() {
			return false
		}
	}
	return true
}

// child returns the first child with this name, or nil if there is none or e is nil.
func (e *element) child(name string) *element {
	if e != nil {
		for _, child := range e.Children {
			if child.XMLName.Local == name {
				return child
			}
		}
	}
	return nil
}

func (e *element) text() string {
	if e == nil {
		return ""
	}
	return e.Text
}
