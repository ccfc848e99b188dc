package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"shoal-csi/internal/mounts"
	"shoal-csi/internal/secret"
	"shoal-csi/internal/volume"
)

const maxFormerKeys = 100

var errNoRenewal = errors.New("the Secret has a key of another name, root, rights or cluster now. " +
	"The pod keeps the earlier key; restart it to use the new one")

// renew gives a running mount the key that one of its volumes has now. Other volumes depend on that mount, so the key
// must work and reach the same.
func (p *pool) renew(ctx context.Context, m mounts.Mount, key secret.Key) error {
	present, err := m.Key()
	if err != nil || present == key {
		return err
	}
	spec, err := m.Spec()
	if err != nil {
		return err
	}
	try := func(key secret.Key) (secret.Root, error) { return secret.Secret{Key: key, Meta: spec.Meta}.Try(ctx) }
	// Several Secrets may have had the key. One that lags behind must not undo the renewal.
	if slices.Contains(spec.FormerKeys, volume.Hash(string(key))) {
		if _, err := try(present); err == nil {
			return nil
		}
	}
	root, err := try(key)
	if err != nil {
		return fmt.Errorf("the pod keeps its earlier key, since the new one fails: %w", err)
	}
	if root != spec.Root || !key.Renews(present) {
		return errNoRenewal
	}
	return p.replaceKey(m, present, key)
}

func (p *pool) replaceKey(m mounts.Mount, old, key secret.Key) error {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if present, err := m.Key(); err != nil || present != old { // another volume was faster
		return err
	}
	spec, err := m.Spec()
	if err != nil {
		return err
	}
	spec.FormerKeys = append(spec.FormerKeys, volume.Hash(string(old)))
	spec.FormerKeys = spec.FormerKeys[max(0, len(spec.FormerKeys)-maxFormerKeys):]
	if err := m.SetSpec(spec); err != nil {
		return err
	}
	slog.Info("renewing the key", "mount", m.ID())
	return m.SetKey(key)
}
