package store

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3api/utils"
)

// checksum is one of S3's additional checksums. Its zero value is none.
type checksum struct {
	algorithm types.ChecksumAlgorithm
	kind      types.ChecksumType
	value     string
}

// Every message has a field for each of the ten algorithms: ChecksumCRC32 and so on.
func checksumField(message any, algorithm types.ChecksumAlgorithm) **string {
	if field := reflect.ValueOf(message).Elem().FieldByName("Checksum" + string(algorithm)); field.IsValid() {
		if pointer, ok := field.Addr().Interface().(**string); ok {
			return pointer
		}
	}
	return new(*string)
}

// checksumIn takes a pointer to a message.
func checksumIn(message any) checksum {
	for _, algorithm := range types.ChecksumAlgorithm("").Values() {
		if value := aws.ToString(*checksumField(message, algorithm)); value != "" {
			return checksum{algorithm: algorithm, value: value}
		}
	}
	return checksum{}
}

func (c checksum) copyTo(message any) { *checksumField(message, c.algorithm) = optional(c.value) }

func (c checksum) hashType() utils.HashType {
	return utils.HashType(strings.ToLower(string(c.algorithm)))
}

// combine computes the value for a multipart object from those of its parts.
func (c checksum) combine(parts []part) (string, error) {
	if c.algorithm == "" {
		return "", nil
	}
	if c.kind == types.ChecksumTypeComposite {
		hash, err := utils.NewCompositeChecksumReader(c.hashType())
		if err != nil {
			return "", err
		}
		for _, one := range parts {
			if err := hash.Process(one.checksum.value); err != nil {
				return "", err
			}
		}
		return fmt.Sprintf("%s-%d", hash.Sum(), len(parts)), nil
	}
	value := parts[0].checksum.value
	for _, one := range parts[1:] {
		var err error
		if value, err = utils.AddCRCChecksum(c.algorithm, value, one.checksum.value, one.size); err != nil {
			return "", err
		}
	}
	return value, nil
}
