import dadb.Dadb;
import dadb.adbserver.AdbServer;
import java.io.File;

/** The library through which Maestro uses adb. */
public class WithDadb {
    public static void main(String[] arguments) throws Exception {
        for (Dadb phone : AdbServer.listDadbs("localhost", Integer.parseInt(arguments[0]))) {
            phone.install(new File("app.apk"));
            System.out.println(phone + "\n" + phone.shell("getprop ro.serialno; pm list packages").getOutput());
        }
    }
}
