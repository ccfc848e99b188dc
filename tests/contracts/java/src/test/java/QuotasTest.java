import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.net.URI;
import java.nio.file.AtomicMoveNotSupportedException;
import java.nio.file.DirectoryNotEmptyException;
import java.nio.file.Files;
import java.nio.file.StandardCopyOption;
import java.util.UUID;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.ClusterStorageCapacityExceededException;
import org.apache.hadoop.fs.CommonPathCapabilities;
import org.apache.hadoop.fs.FileAlreadyExistsException;
import org.apache.hadoop.fs.FileContext;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FsShell;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.PathIOException;
import org.apache.hadoop.fs.PathIsNotDirectoryException;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Tests quotas and snapshots through `hadoop fs`, Hadoop's FileSystem and FileContext, and java.nio.file.Files. */
public class QuotasTest {
    private static final long DONT_SET = Long.MAX_VALUE;
    private static final long RESET = -1;

    private final Configuration conf = new Configuration();
    private final FileSystem fs = FileSystem.get(URI.create("shoal:/"), conf);
    private final FileContext context = FileContext.getFileContext(URI.create("shoal:/"), conf);
    private final Path home = new Path("shoal:/quotas-" + UUID.randomUUID());
    private final Path top = new Path(home, "top");

    public QuotasTest() throws IOException {
        write("d/a", 1000);
    }

    @AfterEach
    public void remove() throws IOException {
        fs.delete(home, true);
    }

    private void write(String name, int size) throws IOException {
        try (OutputStream out = fs.create(new Path(top, name))) {
            out.write(new byte[size]);
        }
    }

    /**
     * Runs a `hadoop fs` command, and returns its output with whitespace collapsed. In the command and in the output,
     * TOP stands for the test's directory.
     */
    private String shell(String command) throws Exception {
        PrintStream old = System.out;
        ByteArrayOutputStream said = new ByteArrayOutputStream();
        System.setOut(new PrintStream(said));
        try {
            assertEquals(0, new FsShell(conf).run(command.replace("TOP", top.toString()).split(" ")), command);
        } finally {
            System.setOut(old);
        }
        return said.toString().replace(top.toUri().getPath(), "/TOP").replaceAll("shoal:/+TOP", "TOP").strip()
                .replaceAll("\\s+", " ");
    }

    @Test
    public void countsAsHdfsDoes() throws Exception {
        assertEquals("none inf none inf 2 1 1000 TOP", shell("-count -q TOP"));
        fs.setQuota(top, 4, DONT_SET);
        assertEquals("4 1 none inf 2 1 1000 TOP", shell("-count -q TOP"));
        fs.setQuota(top, DONT_SET, 4000);
        assertEquals("4 1 4000 3000 TOP", shell("-count -u TOP"));
        assertEquals("none inf none inf 1 1 1000 TOP/d", shell("-count -q TOP/d"));
        assertEquals("none inf none inf 0 1 1000 TOP/d/a", shell("-count -q TOP/d/a"));
        assertTrue(shell("-df TOP/d").endsWith(" 4000 1000 3000 25%"));
        assertEquals(4000, context.getFsStatus(new Path(top, "not/yet")).getCapacity());
        assertTrue(fs.getStatus().getCapacity() > 4000);
        assertThrows(IllegalArgumentException.class, () -> fs.setQuota(top, 0, 1));
        assertThrows(IllegalArgumentException.class, () -> fs.setQuota(top, 1, -2));
        assertThrows(PathIsNotDirectoryException.class, () -> fs.setQuota(new Path(top, "d/a"), 1, 1));
        assertThrows(FileNotFoundException.class, () -> fs.getQuotaUsage(new Path(top, "missing")));
        fs.setQuota(top, RESET, DONT_SET);
        assertEquals("none inf 4000 3000 TOP", shell("-count -u TOP"));
    }

    @Test
    public void limits() throws IOException {
        fs.setQuota(top, 4, 4000);
        assertThrows(ClusterStorageCapacityExceededException.class, () -> write("b", 3001));
        assertThrows(ClusterStorageCapacityExceededException.class, () -> write("c", 0));
        assertThrows(ClusterStorageCapacityExceededException.class, () -> fs.mkdirs(new Path(top, "e")));
        Path inside = new Path(top, "d");
        Path outside = new Path(home, "d");
        assertTrue(assertThrows(PathIOException.class, () -> fs.rename(inside, outside)).getMessage().contains("quota"));
        assertThrows(PathIOException.class, () -> context.rename(inside, outside));
        assertTrue(fs.rename(new Path(top, "b"), home));
        fs.setQuota(top, RESET, DONT_SET);
        fs.setQuota(top, DONT_SET, RESET);
        assertTrue(fs.rename(inside, outside));
    }

    @Test
    public void filesMoveAsBetweenDevices() throws IOException {
        fs.setQuota(top, DONT_SET, 4000);
        var inside = java.nio.file.Path.of(top.toUri()).resolve("d");
        var outside = java.nio.file.Path.of(home.toUri()).resolve("d");
        assertEquals(4000, Files.getFileStore(inside).getTotalSpace());
        assertThrows(AtomicMoveNotSupportedException.class, () -> Files.move(inside, outside, StandardCopyOption.ATOMIC_MOVE));
        Files.writeString(outside, "stays");
        assertThrows(DirectoryNotEmptyException.class, () -> Files.move(inside, outside, StandardCopyOption.REPLACE_EXISTING));
        assertEquals("stays", Files.readString(outside));
        Files.delete(inside.resolve("a"));
        Files.move(inside, outside, StandardCopyOption.REPLACE_EXISTING);
        assertTrue(Files.isDirectory(outside) && Files.notExists(inside));
    }

    @Test
    public void aHardLinkMovesIntoAQuota() throws IOException {
        fs.setQuota(top, DONT_SET, 4000);
        var inside = java.nio.file.Path.of(top.toUri()).resolve("d/a");
        var first = Files.write(java.nio.file.Path.of(home.toUri()).resolve("first"), new byte[5000]);
        var link = Files.createLink(first.resolveSibling("link"), first);
        assertThrows(IOException.class, () -> Files.move(link, inside, StandardCopyOption.REPLACE_EXISTING));
        assertEquals(1000, Files.size(inside));
        Files.writeString(first, "fits");
        Files.move(link, inside, StandardCopyOption.REPLACE_EXISTING);
        assertEquals("fits", Files.readString(inside));
        assertTrue(Files.notExists(link));
    }

    @Test
    public void snapshots() throws Exception {
        assertTrue(context.hasPathCapability(top, CommonPathCapabilities.FS_SNAPSHOTS));
        fs.setQuota(top, 10, DONT_SET);
        assertEquals("Created snapshot TOP/.snapshots/one", shell("-createSnapshot TOP one"));
        assertThrows(FileAlreadyExistsException.class, () -> fs.createSnapshot(top, "one"));
        write("d/a", 5);
        shell("-renameSnapshot TOP one two");
        assertEquals("none inf none inf 2 1 1000 TOP/.snapshots/two", shell("-count -q TOP/.snapshots/two"));
        shell("-df TOP/.snapshots/two");
        Path unnamed = context.createSnapshot(top);
        assertEquals(5, fs.getFileStatus(new Path(unnamed, "d/a")).getLen());
        assertEquals("5 2 1005 TOP/.snapshots", shell("-count TOP/.snapshots"));
        shell("-cat " + unnamed + "/d/a");
        assertThrows(FileAlreadyExistsException.class, () -> fs.renameSnapshot(top, unnamed.getName(), "two"));
        context.renameSnapshot(top, unnamed.getName(), "three");
        context.deleteSnapshot(top, "three");
        shell("-deleteSnapshot TOP two");
        assertFalse(fs.exists(new Path(top, ".snapshots/two")));
        assertThrows(FileNotFoundException.class, () -> fs.deleteSnapshot(top, "two"));
    }
}
