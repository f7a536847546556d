#!/bin/bash
# Starts OpenStack's emulator of a BMC with two machines on loopback: redfish.sh FOLDER-OF-ITS-PACKAGES
set -e
export PYTHONPATH=$1
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bmc -keyout key.pem -out bmc.pem
python3 -c 'import bcrypt; print("admin:" + bcrypt.hashpw(b"s3cret!", bcrypt.gensalt(4)).decode())' >users
cat >sushy.conf <<CONF
SUSHY_EMULATOR_AUTH_FILE = "$PWD/users"
SUSHY_EMULATOR_STATE_DIR = "$PWD/state"
SUSHY_EMULATOR_FAKE_SYSTEMS = [
    {"uuid": "4c4c4544-0042-3510-8051-000000000001", "name": "one", "power_state": "Off", "boot_mode": "Legacy", "nics": []},
    {"uuid": "44454c4c-4200-1035-8051-000000000002", "name": "two", "power_state": "On", "nics": []},
]
CONF
# Its machines would take up to eleven seconds to switch.
start='import random; random.randint = lambda *_: 0; from sushy_tools.emulator import main; main.main()'
exec python3 -c "$start" --fake --config "$PWD/sushy.conf" --interface 127.0.0.1 --port 443 \
  --ssl-certificate bmc.pem --ssl-key key.pem >log 2>&1
