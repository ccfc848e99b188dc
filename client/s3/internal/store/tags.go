package store

import (
	"context"
)

func (*Store) GetObjectTagging(_ context.Context, bucket, key, version string) (_ map[string]string, err error) {
	defer translate(&err)
	o, err := openKey(bucket, key, version)
	if err != nil {
		return nil, err
	}
	defer o.file.Close()
	return o.tags, nil
}

func (s *Store) PutObjectTagging(_ context.Context, bucket, key, version string, tags map[string]string) (err error) {
	defer translate(&err)
	return s.withKey(bucket+"/"+key, func() error {
		o, err := openKey(bucket, key, version)
		if err != nil {
			return err
		}
		defer o.file.Close()
		o.tags = tags
		return o.write(o.file)
	})
}

func (s *Store) DeleteObjectTagging(ctx context.Context, bucket, key, version string) error {
	return s.PutObjectTagging(ctx, bucket, key, version, nil)
}
