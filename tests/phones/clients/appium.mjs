// The library through which Appium uses adb. `start` links node_modules beside a copy of this file.
import { ADB } from 'appium-adb';

const adb = await ADB.createADB(process.argv[2] ? { adbPort: Number(process.argv[2]) } : {});

for (const { udid } of await adb.getDevicesWithRetry()) {
  adb.setDeviceId(udid);
  await adb.adbExec(['install', 'app.apk']);
  await adb.reversePort(8081, 8082);
  console.log(udid, await adb.getDeviceProperty('ro.serialno'), await adb.shell(['pm', 'list', 'packages']), await adb.getReverseList());
  await adb.removePortReverse(8081);
}
