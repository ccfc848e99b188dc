package shoal.hadoop;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.apache.hadoop.fs.permission.AclEntry;
import org.apache.hadoop.fs.permission.AclEntryScope;
import org.apache.hadoop.fs.permission.AclEntryType;
import org.apache.hadoop.fs.permission.AclStatus;
import org.apache.hadoop.fs.permission.FsAction;
import org.apache.hadoop.fs.permission.FsPermission;
import shoal.Acl;
import shoal.Attributes;
import shoal.Client;
import shoal.Users;

/**
 * Translates Hadoop's ACLs. They use names where the servers use numeric ids, and combine a directory's access and
 * default entries in one list.
 */
final class Acls {
    private Acls() {}

    /** Replaces entries, or adds them. */
    static void modify(Client client, String path, List<AclEntry> changes) throws IOException {
        for (AclEntryScope scope : AclEntryScope.values()) {
            List<Acl.Entry> entries = ours(changes, scope);
            if (!entries.isEmpty()) {
                store(client, path, scope, current(client, path, scope).with(entries), mask(entries));
            }
        }
    }

    static void remove(Client client, String path, List<AclEntry> gone) throws IOException {
        for (AclEntryScope scope : AclEntryScope.values()) {
            List<Acl.Entry> entries = ours(gone, scope);
            if (!entries.isEmpty()) {
                store(client, path, scope, current(client, path, scope).without(entries), null);
            }
        }
    }

    /** Replaces the access ACL, the default ACL or both, depending on which scopes occur in `all`. */
    static void set(Client client, String path, List<AclEntry> all) throws IOException {
        for (AclEntryScope scope : AclEntryScope.values()) {
            List<Acl.Entry> entries = ours(all, scope);
            if (!entries.isEmpty()) {
                store(client, path, scope, new Acl(entries), mask(entries));
            }
        }
    }

    static void clear(Client client, String path, AclEntryScope scope) throws IOException {
        client.setAcl(path, scope == AclEntryScope.DEFAULT, new Acl(List.of()));
    }

    /**
     * Returns a file's ACLs. As in HDFS, the access entries for owner, mask and others appear only as permission bits.
     */
    static AclStatus status(Client client, String path) throws IOException {
        Attributes file = client.attributes(path, true);
        AclStatus.Builder status = new AclStatus.Builder().owner(file.owner().getName()).group(file.group().getName())
                .stickyBit((file.mode() & 01000) != 0).setPermission(new FsPermission((short) (file.mode() & 01777)));
        Acl own = client.getAcl(path, false);
        if (own.isExtended()) {
            for (Acl.Entry entry : own.entries()) {
                if (entry.tag() == Acl.Tag.GROUP || entry.id() != Acl.Entry.OWN) {
                    status.addEntry(theirs(entry, AclEntryScope.ACCESS));
                }
            }
        }
        if (file.isDirectory()) {
            for (Acl.Entry entry : client.getAcl(path, true).entries()) {
                status.addEntry(theirs(entry, AclEntryScope.DEFAULT));
            }
        }
        return status.build();
    }

    /**
     * Returns the ACL to modify. If there is no default ACL yet, starts one from the owner, group and other entries of
     * the access ACL.
     */
    private static Acl current(Client client, String path, AclEntryScope scope) throws IOException {
        Acl acl = client.getAcl(path, scope == AclEntryScope.DEFAULT);
        if (!acl.entries().isEmpty()) {
            return acl;
        }
        return new Acl(client.getAcl(path, false).entries().stream()
                .filter(entry -> entry.id() == Acl.Entry.OWN && entry.tag() != Acl.Tag.MASK).toList());
    }

    private static void store(Client client, String path, AclEntryScope scope, Acl acl, Acl.Entry mask) throws IOException {
        client.setAcl(path, scope == AclEntryScope.DEFAULT, acl.complete(mask));
    }

    private static Acl.Entry mask(List<Acl.Entry> entries) {
        return entries.stream().filter(entry -> entry.tag() == Acl.Tag.MASK).findAny().orElse(null);
    }

    private static List<Acl.Entry> ours(List<AclEntry> entries, AclEntryScope scope) throws IOException {
        List<Acl.Entry> all = new ArrayList<>();
        for (AclEntry entry : entries) {
            if (entry.getScope() != scope) {
                continue;
            }
            int id = Acl.Entry.OWN;
            if (entry.getName() != null) {
                id = entry.getType() == AclEntryType.USER ? Users.userId(entry.getName()) : Users.groupId(entry.getName());
            }
            int permissions = entry.getPermission() == null ? 0 : entry.getPermission().ordinal();
            all.add(new Acl.Entry(Acl.Tag.valueOf(entry.getType().name()), id, permissions));
        }
        return all;
    }

    private static AclEntry theirs(Acl.Entry entry, AclEntryScope scope) {
        String name = entry.id() == Acl.Entry.OWN ? null
                : entry.tag() == Acl.Tag.USER ? Users.user(entry.id()).getName() : Users.group(entry.id()).getName();
        // FsAction's ordinals equal the rwx permission bits.
        return new AclEntry.Builder().setScope(scope).setType(AclEntryType.valueOf(entry.tag().name())).setName(name)
                .setPermission(FsAction.values()[entry.permissions()]).build();
    }
}
