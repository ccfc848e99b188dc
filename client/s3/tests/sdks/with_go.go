// Tests the gateway with the AWS SDK for Go. check_sdk in ../other_clients.py runs it with the arguments ENDPOINT
// BUCKET.
package main

import (
	"bytes"
	"context"
	"io"
	"log"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx, bucket := context.Background(), &os.Args[2]
	client := s3.NewFromConfig(must(config.LoadDefaultConfig(ctx)), func(o *s3.Options) { o.BaseEndpoint = &os.Args[1] })
	get := func(key *string) []byte {
		return must(io.ReadAll(must(client.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: key})).Body))
	}
	for _, object := range must(client.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: bucket})).Contents {
		data, target := get(object.Key), strings.Replace(*object.Key, "in/", "out/", 1)
		must(client.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: &target, Body: bytes.NewReader(data)}))
		if !bytes.Equal(get(&target), data) {
			log.Fatal(target, " differs")
		}
	}
}
