"""adbutils, on which uiautomator2 is built."""

import adbutils

for phone in adbutils.adb.device_list():
    phone.sync.push("app.apk", "/data/local/tmp/app.apk")
    print(phone.serial)
    print(phone.shell("pm install /data/local/tmp/app.apk; getprop ro.serialno; pm list packages"))
