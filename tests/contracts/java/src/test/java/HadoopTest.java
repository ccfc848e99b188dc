import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import java.io.IOException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.BlockLocation;
import org.apache.hadoop.fs.CreateFlag;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileAlreadyExistsException;
import org.apache.hadoop.fs.FileContext;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Options;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.AclEntry;
import org.apache.hadoop.fs.permission.FsAction;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.security.AccessControlException;
import org.apache.hadoop.security.UserGroupInformation;
import org.junit.jupiter.api.Test;
import shoal.Client;

/** Tests the parts of Shoal's Hadoop FileSystem that Hadoop's own contract tests do not cover. */
public class HadoopTest {
    private static final Path HOME = new Path("shoal:/hadoop");
    private final Configuration conf = new Configuration();
    private final FileSystem fs = FileSystem.get(URI.create("shoal:/"), conf);

    public HadoopTest() throws IOException {
        fs.mkdirs(HOME);
    }

    private Path write(String name, String text) throws IOException {
        Path file = new Path(HOME, name);
        try (FSDataOutputStream out = fs.create(file)) {
            out.write(text.getBytes(StandardCharsets.UTF_8));
        }
        return file;
    }

    private String read(Path file) throws IOException {
        byte[] bytes = new byte[(int) fs.getFileStatus(file).getLen()];
        fs.open(file).readFully(0, bytes);
        return new String(bytes, StandardCharsets.UTF_8);
    }

    @Test
    public void locations() throws IOException {
        Path file = write("located", "x".repeat(1000));
        BlockLocation[] blocks = fs.getFileBlockLocations(fs.getFileStatus(file), 0, 1000);
        assertEquals(1, blocks.length);
        assertEquals(2, blocks[0].getHosts().length);
        assertEquals(2, blocks[0].getTopologyPaths().length);
        assertTrue(blocks[0].getNames()[0].matches(".+:[0-9]+"));
        assertEquals(0, fs.getFileBlockLocations(fs.getFileStatus(file), 1000, 1).length);
    }

    /**
     * FileContext.rename must replace an existing file only if OVERWRITE is given. Spark's checkpoints use that call to
     * replace a file atomically.
     */
    @Test
    public void contextsReplaceAtOnce() throws IOException {
        Path from = write("new", "new");
        Path to = write("old", "old");
        FileContext context = FileContext.getFileContext(URI.create("shoal:/"), conf);
        assertThrows(FileAlreadyExistsException.class, () -> context.rename(from, to));
        context.rename(from, to, Options.Rename.OVERWRITE);
        assertEquals("new", read(to));
        assertFalse(fs.exists(from));
        context.create(from, EnumSet.of(CreateFlag.CREATE), Options.CreateOpts.createParent()).close();
        assertTrue(context.util().exists(from));
    }

    @Test
    public void accessLists() throws IOException {
        Path directory = new Path(HOME, "lists");
        fs.mkdirs(directory, new FsPermission((short) 0750));
        fs.modifyAclEntries(directory, AclEntry.parseAclSpec("user:daemon:r-x,default:group:mail:rwx", true));
        assertEquals("[user:daemon:r-x, group::r-x, default:user::rwx, default:group::r-x, default:group:mail:rwx, "
                + "default:mask::rwx, default:other::---]", fs.getAclStatus(directory).getEntries().toString());
        assertEquals(0750, fs.getFileStatus(directory).getPermission().toShort());
        fs.removeAclEntries(directory, AclEntry.parseAclSpec("user:daemon", false));
        fs.removeDefaultAcl(directory);
        assertEquals(List.of(), fs.getAclStatus(directory).getEntries());
        fs.setAcl(directory, AclEntry.parseAclSpec("user::rwx,user:daemon:rwx,group::r--,other::---", true));
        assertEquals("[user:daemon:rwx, group::r--]", fs.getAclStatus(directory).getEntries().toString());
        fs.removeAcl(directory);
        assertEquals(List.of(), fs.getAclStatus(directory).getEntries());
    }

    @Test
    public void extendedAttributes() throws IOException {
        Path file = write("attributes", "");
        fs.setXAttr(file, "user.colour", new byte[] {1, 0, -1});
        assertArrayEquals(new byte[] {1, 0, -1}, fs.getXAttr(file, "user.colour"));
        assertEquals(List.of("user.colour"), fs.listXAttrs(file));
        assertEquals(1, fs.getXAttrs(file).size());
        fs.removeXAttr(file, "user.colour");
        assertThrows(IOException.class, () -> fs.getXAttr(file, "user.colour"));
    }

    @Test
    public void bytesThatWereFlushedAreSeen() throws IOException {
        Path file = new Path(HOME, "flushed");
        try (FSDataOutputStream out = fs.create(file)) {
            out.writeBytes("one");
            out.hflush();
            assertEquals("one", read(file));
            out.writeBytes("two");
            out.hsync();
            assertEquals("onetwo", read(file));
        }
        try (FSDataOutputStream out = fs.append(file)) {
            assertEquals(6, out.getPos());
            out.writeBytes("three");
        }
        assertEquals("onetwothree", read(file));
    }

    @Test
    public void overwritingMakesANewFile() throws IOException {
        Path file = write("overwritten/file", "first");
        try (FSDataInputStream reader = fs.open(file); FSDataOutputStream earlier = fs.append(file)) {
            try (FSDataOutputStream later = fs.create(file, new FsPermission((short) 0600), true, 4096, (short) 1, 1 << 20, null)) {
                later.writeBytes("2nd");
            }
            assertEquals("first", new String(reader.readAllBytes(), StandardCharsets.UTF_8));
            earlier.writeBytes("too late");
        }
        assertEquals("2nd", read(file));
        assertEquals(0600, fs.getFileStatus(file).getPermission().toShort());
        assertEquals(1, fs.listStatus(file.getParent()).length);
        assertThrows(FileAlreadyExistsException.class, () -> fs.create(file.getParent()));
        assertThrows(FileAlreadyExistsException.class, () -> fs.create(file, false));

        Path link = new Path(file.getParent(), "link");
        fs.createSymlink(new Path("file"), link, false);
        write("overwritten/link", "third");
        assertEquals("third", read(file));
        assertTrue(fs.getFileLinkStatus(link).isSymlink());
    }

    @Test
    public void flushAfterCloseDoesNothing() throws IOException {
        FSDataOutputStream out = fs.create(new Path(HOME, "closed"));
        out.close();
        out.flush();
        assertThrows(IOException.class, out::hflush);
        assertThrows(IOException.class, () -> out.write(1));
    }

    @Test
    public void closingTheFileSystemClosesItsFiles() throws IOException {
        Path file = new Path(HOME, "left open");
        try (FileSystem own = FileSystem.newInstance(URI.create("shoal:/"), conf)) {
            own.create(file).writeBytes("kept");
        }
        assertEquals("kept", read(file));
    }

    @Test
    @SuppressWarnings("deprecation") // the overloads without a path are deprecated, but programs still use them
    public void defaultReplicationIsWhatNewFilesGet() throws IOException {
        assertEquals(2, fs.getDefaultReplication());
        assertEquals(2, fs.getServerDefaults(HOME).getReplication());
        fs.mkdirs(new Path(HOME, "three"));
        try (Client client = Client.connect(Map.of())) {
            client.setCopies("/hadoop/three", 3);
        }
        assertEquals(3, fs.getDefaultReplication(new Path(HOME, "three/not/yet")));
        assertEquals(3, fs.getFileStatus(write("three/not/yet", "")).getReplication());
        assertFalse(fs.setReplication(new Path(HOME, "missing"), (short) 2));
    }

    @Test
    public void listingsAreSortedAndSurviveOddLinks() throws IOException {
        Path directory = new Path(HOME, "listed");
        for (String name : List.of("c", "a", "d", "b")) {
            write("listed/" + name, "");
        }
        try (Client client = Client.connect(Map.of())) {
            client.symlink("loop", "/hadoop/listed/loop");
            client.symlink("12:00", "/hadoop/listed/noon");
        }
        assertEquals(List.of("a", "b", "c", "d", "loop", "noon"),
                Arrays.stream(fs.listStatus(directory)).map(file -> file.getPath().getName()).toList());
        // Remove the odd links, since one of Hadoop's contract tests walks the whole file system.
        assertTrue(fs.delete(directory, true));
    }

    @Test
    public void aSlashAtTheEndMeansNothing() throws IOException {
        write("slash/from/file", "x");
        fs.mkdirs(new Path(HOME, "slash/to"));
        assertTrue(fs.rename(new Path(URI.create("shoal:/hadoop/slash/from/")), new Path(HOME, "slash/to")));
        assertEquals("x", read(new Path(HOME, "slash/to/from/file")));
    }

    /** New files must belong to the user that Hadoop acts as (doAs), and that user's permissions must apply. */
    @Test
    public void otherUsers() throws Exception {
        assumeTrue(UserGroupInformation.getCurrentUser().getShortUserName().equals("root"), "needs root");
        Path open = new Path(HOME, "open");
        fs.mkdirs(open);
        fs.setPermission(open, new FsPermission((short) 0777));
        Path secret = write("secret", "");
        fs.setPermission(secret, new FsPermission((short) 0600));
        Path roots = write("open/roots", "kept");
        UserGroupInformation.createRemoteUser("daemon").doAs((java.security.PrivilegedExceptionAction<Void>) () -> {
            try (FileSystem theirs = FileSystem.newInstance(URI.create("shoal:/"), conf)) {
                theirs.create(new Path(open, "file")).close();
                FileStatus file = theirs.getFileStatus(new Path(open, "file"));
                assertEquals("daemon", file.getOwner());
                assertThrows(AccessControlException.class, () -> theirs.open(secret));
                assertThrows(AccessControlException.class, () -> theirs.create(roots));
                assertTrue(theirs.mkdirs(new Path(open, "a/b"), new FsPermission((short) 0500)));
                assertThrows(AccessControlException.class, () -> theirs.access(secret, FsAction.READ));
            }
            return null;
        });
        UserGroupInformation.createRemoteUser("nobody-knows").doAs((java.security.PrivilegedExceptionAction<Void>) () -> {
            IOException error = assertThrows(IOException.class, () -> FileSystem.newInstance(URI.create("shoal:/"), conf));
            assertTrue(error.getMessage().contains("fs.shoal.uid"), error.getMessage());
            return null;
        });
    }

    @Test
    public void everyOptionReachesTheLibrary() {
        for (String option : new String[] {"flush_on_close", "atime", "cache_size"}) {
            Configuration wrong = new Configuration(conf);
            wrong.set("fs.shoal." + option, "nonsense");
            Exception error = assertThrows(Exception.class, () -> FileSystem.newInstance(URI.create("shoal:/"), wrong));
            assertTrue(error.getMessage().contains(option), error.getMessage());
        }
    }
}
