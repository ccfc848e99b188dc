// Package lifecycle parses the lifecycle rules of buckets, and says when they make objects and uploads due.
package lifecycle

import (
	"strings"
	"time"
)

// Rule is an enabled rule. Counts of days are 0 where it has none.
type Rule struct {
	ID, Prefix      string
	Days, AbortDays int64
	Date            time.Time

	tags         map[string]string
	above, below int64 // bounds of the size, which they exclude
}

// Expires tells whether the rule removes objects.
func (r *Rule) Expires() bool { return r.Days > 0 || !r.Date.IsZero() }

func (r *Rule) matches(key string, size int64, tags map[string]string) bool {
	if !strings.HasPrefix(key, r.Prefix) || size <= r.above || size >= r.below {
		return false
	}
	for name, wanted := range r.tags {
		if value, found := tags[name]; !found || value != wanted {
			return false
		}
	}
	return true
}

// Rules are those of one bucket. Immutable.
type Rules struct {
	Enabled []Rule
	Day     time.Duration // whole seconds
}

// Due is when a rule acts. Its zero value is never.
type Due struct {
	Time time.Time
	Rule *Rule
}

// HasCome is false for never.
func (d Due) HasCome(now time.Time) bool { return d.Rule != nil && !d.Time.After(now) }

func (d *Due) advance(to time.Time, rule *Rule) {
	if d.Rule == nil || to.Before(d.Time) {
		*d = Due{to, rule}
	}
}

// S3 rounds up to midnight UTC.
func (r Rules) after(since time.Time, days int64) time.Time {
	day := int64(r.Day / time.Second)
	return time.Unix((since.Unix()/day+days+1)*day, 0)
}

// Expiry calls since only if the object's age matters.
func (r Rules) Expiry(key string, size int64, tags map[string]string, since func() time.Time) (due Due) {
	for i := range r.Enabled {
		switch rule := &r.Enabled[i]; {
		case !rule.Expires() || !rule.matches(key, size, tags):
		case rule.Days > 0:
			due.advance(r.after(since(), rule.Days), rule)
		default:
			due.advance(rule.Date, rule)
		}
	}
	return due
}

// Abort is for a multipart upload.
func (r Rules) Abort(key string, began time.Time) (due Due) {
	for i := range r.Enabled {
		if rule := &r.Enabled[i]; rule.AbortDays > 0 && strings.HasPrefix(key, rule.Prefix) {
			due.advance(r.after(began, rule.AbortDays), rule)
		}
	}
	return due
}
