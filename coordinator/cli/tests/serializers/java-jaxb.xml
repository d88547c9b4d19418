<?xml version="1.0" encoding="UTF-8" standalone="yes"?>
<Document id="Document">
    <Prescription>
        <PrescriptionManagement id="PrescriptionManagement">
            <Version Value="EPS1.0"/>
        </PrescriptionManagement>
        <PrescriptionDocument id="PrescriptionDocument">U0oxCjEsMSwwMDAwMDAxLDEzLOWJsuespuippumok+OCr+ODquODi+ODg+OCrwo1LCws6Kmm6aiT44CA5Yy75birCjExLCzoqabpqJPjgIDmgqPogIUsCjIwMSwxLDEsMSwyLDk5OTk5OTk5OSzoqabpqJPnlKjpjKDliaQsMywxLOmMoAo=</PrescriptionDocument>
    </Prescription>
</Document>
