package server

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v3"
)

// knownChanges lists valueless query parameters that are allowed in a PUT or DELETE, besides those of answersUnset and
// those that begin with "x-". Such a parameter names an operation. versitygw ignores one that it does not know, and
// would replace or delete the object itself. S3 keeps gaining operations, so this is an allow list.
var knownChanges = map[string][]string{
	"PUT bucket":    {"acl", "cors", "lifecycle", "ownershipControls", "policy", "tagging"},
	"DELETE bucket": {"cors", "lifecycle", "ownershipControls", "policy", "tagging", "website"},
	"PUT object":    {"acl", "partNumber", "tagging", "uploadId", "versionId"},
	"DELETE object": {"tagging", "uploadId", "versionId"},
}

// unknownOperations lists query parameters of S3 operations that the gateway refuses. Reads need this deny list rather
// than an allow list, because web pages add parameters of their own to bypass caches.
var unknownOperations = []string{
	"abac", "annotation", "default-storage-class", "metadataConfiguration", "metadataTable", "part", "session", "torrent",
}

const (
	versioning = "versioning: the trash and snapshots keep what was deleted or replaced"
	objectLock = "object lock: snapshots keep objects from changing, and the trash keeps deleted ones"
)

var unsupportedSettings = map[string]string{
	"versioning": versioning, "object-lock": objectLock, "retention": objectLock, "legal-hold": objectLock,
	"website": "websites", "renameObject": "renaming objects", "encryption": "server-side encryption",
}

// unsupported returns the name of a feature that the request asks for and the gateway lacks, or "" if there is none.
// versitygw would ignore such a feature, or pretend to have it.
func unsupported(c fiber.Ctx) string {
	subject := "bucket"
	if strings.Contains(strings.Trim(c.Path(), "/"), "/") {
		subject = "object"
	}
	known, isChange := knownChanges[c.Method()+" "+subject]
	for parameter, value := range c.RequestCtx().QueryArgs().All() {
		switch name := string(parameter); {
		case c.Method() == http.MethodPut && unsupportedSettings[name] != "":
			return unsupportedSettings[name]
		case subject == "bucket" && answersUnset(c.Method(), name):
		case len(value) > 0 || strings.HasPrefix(strings.ToLower(name), "x-"): // presigned URLs carry headers
		case isChange && !slices.Contains(known, name), slices.Contains(unknownOperations, name):
			return fmt.Sprintf("the operation %q on %ss", name, subject)
		}
	}
	return ""
}

func unsupportedHeader(name, value string) string {
	switch name = strings.ToLower(name); {
	case strings.HasPrefix(name, "x-amz-server-side-encryption"), strings.HasPrefix(name, "x-amz-copy-source-server-side-encryption"):
		return "server-side encryption"
	case strings.HasPrefix(name, "x-amz-object-lock-"), name == "x-amz-bucket-object-lock-enabled" && strings.EqualFold(value, "true"):
		return objectLock
	case name == "x-amz-bucket-namespace" && value != "global":
		return "namespaces of buckets"
	case name == "x-amz-write-offset-bytes":
		return "appending to objects"
	}
	return ""
}
